// The state of the continuous backup, and restoring a collection.
import { html, useMemo } from "/libraries.mjs";
import { Action, Card, Empty, Loaded, Outcome, Stat, Table, link } from "../components/elements.js";
import { POLL_MILLIS, onFields, useAction, useRequest } from "../components/hooks.js";
import { counted, duration, utc } from "../components/units.js";
import { admin } from "../driver/client.js";

/** The data is null if backup is off. */
export const useBackupStatus = () =>
  useRequest(async () => (await admin({ serverStatus: 1, none: true, backup: true })).backup ?? null, [], POLL_MILLIS);

export const isBackupHealthy = ({ state, damagedObjects, lastVerification }) =>
  ["archiving", "standby"].includes(state) && !damagedObjects && lastVerification?.passed !== false;

function Restore({ latest }) {
  const action = useAction();
  const initialTime = useMemo(() => (latest ?? new Date()).toISOString().slice(0, 19), []);
  const restore = async ({ source, time, target }) => {
    const { documents } = await admin({ quireRecover: source, at: new Date(`${time}Z`), as: target });
    const path = target.split(/\.(.*)/, 2);
    return html`Restored ${counted(documents, "document")} into <a href=${link("data", ...path)}>${target}</a>.`;
  };
  return html`
    <${Card} title="Restore a collection or database">
      <p class="muted">The copy gets a new name, and existing data is not changed. Keep this tab open until it is complete.</p>
      <form class="row" onSubmit=${onFields((fields) => action.start(() => restore(fields)))}>
        <label class="field">Source<input name="source" placeholder="shop.orders" required /></label>
        <label class="field">Time (UTC)<input name="time" type="datetime-local" step="1" defaultValue=${initialTime} required /></label>
        <label class="field">New name<input name="target" placeholder="shop.orders_before" required /></label>
        <button class="primary" disabled=${action.isRunning}>${action.isRunning ? "Restoring…" : "Restore"}</button>
      </form>
      <${Outcome} of=${action} />
    <//>`;
}

function Status({ status, reload }) {
  const { state, lastVerification: verification, ranges } = status;
  const [verdict, tone] = verification ? (verification.passed ? ["Passed", "good"] : ["Failed", "bad"]) : ["Never", "warn"];
  const error = status.error ?? verification?.error;
  const length = (range) => (range.to - range.from) / 1000;
  const columns = [["From", (it) => utc(it.from)], ["To", (it) => utc(it.to)], ["Length", (it) => duration(length(it)), "number"]];
  const tools = html`
    <span class="muted">Last base backup: ${utc(status.lastBaseBackupTime)}</span>
    <${Action} act=${() => admin({ quireBackup: 1 }).then(reload)}>Back up now<//>`;
  return html`
    <div class="stats">
      <${Stat} label="State" tone=${isBackupHealthy(status) ? "good" : "warn"} note=${counted(status.damagedObjects, "damaged object")}>
        ${state[0].toUpperCase() + state.slice(1)}
      <//>
      <${Stat} label="Archive lag" note="Age of the oldest unarchived write">${(status.archiveLagMillis / 1000).toFixed(1)} s<//>
      <${Stat} label="Restorable" note=${counted(status.gaps, "gap")}>${duration(ranges.reduce((sum, it) => sum + length(it), 0))}<//>
      <${Stat} label="Last verification" tone=${tone} note=${verification ? utc(verification.time) : "Run quired backup verify"}>
        ${verdict}
      <//>
    </div>
    ${error && html`<p class="notice bad">${error}</p>`}
    <${Card} title="Restorable ranges" tools=${tools}>
      <${Table} rows=${ranges} columns=${columns} empty="There is no complete base backup yet." />
    <//>
    <${Restore} latest=${status.latestRestorableTime} />`;
}

export function Backups() {
  const request = useBackupStatus();
  const off = html`<${Card}><${Empty}>Backup is off. Start the server with <code>--backupUrl</code> and a directory or S3 bucket.<//><//>`;
  return html`
    <header><h1>Backups</h1></header>
    <${Loaded} request=${request}>${(it) => (it ? html`<${Status} status=${it} reload=${request.reload} />` : off)}<//>`;
}
