// Emulates a thread: its operations run sequentially, concurrently with the rest of the case.
'use strict';

class TestThread {
  #last = Promise.resolve();

  /** @param {() => Promise<void>} work */
  run(work) {
    this.#last = this.#last.then(work);
    // The error is reported by wait(); avoid an unhandled rejection until then.
    this.#last.catch(() => {});
  }

  /** Waits for the thread and rejects with its first error. */
  async wait(timeoutMs) {
    let timer;
    const late = new Promise((_, reject) => {
      timer = setTimeout(
        () => reject(new Error(`a thread did not finish within ${timeoutMs} ms`)),
        timeoutMs,
      );
    });
    try {
      await Promise.race([this.#last, late]);
    } finally {
      clearTimeout(timer);
    }
  }
}

module.exports = { TestThread };
