export interface StartOptions {
  /** Defaults to a free port. */
  port?: number;
  /** The data directory. Without it, the data is kept in memory. */
  dbpath?: string;
  /** Additional command-line arguments. */
  args?: string[];
}

export interface Quired {
  readonly port: number;
  readonly uri: string;
  /** Stops the server, and waits for it to exit. */
  stop(): Promise<void>;
}

/** Starts a server, and waits until it accepts connections. It exits with this process. */
export function start(options?: StartOptions): Promise<Quired>;

/** A `MongoClient`, or a Mongoose connection. */
export type Client =
  | { db(name: string): { command(command: any): Promise<any> } }
  | { getClient(): any };

export interface Control {
  /** Saves the state of all databases as a named snapshot. */
  snapshot(name?: string): Promise<unknown>;
  /** Restores all databases, or only the named ones, from a snapshot. */
  restore(name?: string, options?: { databases?: string[] }): Promise<unknown>;
  dropSnapshot(name?: string): Promise<unknown>;
  /** Creates a copy-on-write copy of a database, from its current state or from a snapshot. */
  fork(from: string, to: string, options?: { snapshot?: string; dropTarget?: boolean }): Promise<unknown>;
  /** Advances the server's clock. Data that expires by then is deleted before the promise resolves. */
  advance(milliseconds: number): Promise<unknown>;
  setTime(now: Date, options?: { stands?: boolean }): Promise<unknown>;
  resetTime(): Promise<unknown>;
  /** Deletes expired documents now. */
  expire(): Promise<unknown>;
  /** Seeds `$sample` and `$rand`, which makes them reproducible. */
  seed(number: number | null): Promise<unknown>;
}

export function control(client: Client): Control;

/** The path of the server. */
export function binary(): string;
