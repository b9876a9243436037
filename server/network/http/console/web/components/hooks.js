// Connects components to asynchronous requests.
import { useEffect, useState } from "/libraries.mjs";
import { UNAUTHORIZED } from "../driver/connection.js";

export const POLL_MILLIS = 2000;

/** Calls `load` with its previous result, again when `keys` change, and every `interval` while the tab is visible. */
export function useRequest(load, keys, interval) {
  const [state, setState] = useState({});
  const [version, setVersion] = useState(0);
  useEffect(() => {
    let [isCurrent, timer, data] = [true];
    const update = async () => {
      let error;
      try {
        if (!document.hidden || !timer) data = await load(data);
      } catch (thrown) {
        error = thrown;
      }
      if (!isCurrent) return;
      setState({ data, error });
      // Repeating a forbidden command would only fill the audit log.
      if (interval && error?.code !== UNAUTHORIZED) timer = setTimeout(update, interval);
    };
    update();
    return () => {
      isCurrent = false;
      clearTimeout(timer);
    };
  }, [...keys, version]);
  return { ...state, reload: () => setVersion((it) => it + 1) };
}

/** Tracks an action of the user. `start` takes a function, whose result becomes `data`. */
export function useAction() {
  const [state, setState] = useState({});
  const start = async (act) => {
    setState({ isRunning: true });
    try {
      setState({ data: await act() });
    } catch (error) {
      setState({ error });
    }
  };
  return { ...state, start };
}

/** Returns a submit handler that passes the form's fields to `handle`. */
export const onFields = (handle) => (event) => {
  event.preventDefault();
  handle(Object.fromEntries(new FormData(event.target)));
};
