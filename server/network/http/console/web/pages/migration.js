// The progress of a live migration, and the result of its last verification.
import { html } from "/libraries.mjs";
import { Action, Badge, Card, Empty, Loaded, Stat, Table } from "../components/elements.js";
import { POLL_MILLIS, useRequest } from "../components/hooks.js";
import { bytes, count, counted, duration, micros, utc } from "../components/units.js";
import { admin } from "../driver/client.js";

const TONES = { equal: "good", different: "bad", failed: "bad" };

const DIFFERENCES = [
  ["Namespace", (it) => it.ns],
  ["Difference", (it) => it.kind],
  ["Details", (it) => it.id ?? (it.mongodb && `MongoDB ${it.mongodb}, Quire ${it.quire}`)],
];

const QUERIES = [
  ["Query shape", (it) => html`${it.ns} <code>${it.shape}</code> ${it.error}`],
  ["Result", (it) => html`<${Badge} tone=${TONES[it.result] ?? "warn"}>${it.result}<//>`],
  ["MongoDB", (it) => micros(it.mongodbMicros), "number"],
  ["Quire", (it) => micros(it.quireMicros), "number"],
];

function Verification({ status: { phase, verifying, verification: result }, reload }) {
  const verify = () => admin({ quireMigrate: "verify" }).then(reload);
  const tools = ["following", "copied"].includes(phase) && !verifying && html`<${Action} act=${verify}>Verify now<//>`;
  if (!result?.time) return html`<${Card} title="Verification" tools=${tools}><${Empty}>${verifying ? "Verifying…" : (result?.error ?? "Not verified yet.")}<//><//>`;
  return html`
    <${Card} title="Verification" tools=${tools}>
      <p class="muted">${utc(result.time)}: ${counted(result.differenceCount, "difference")} in ${counted(result.documents, "document")}.</p>
      <${Table} rows=${result.differences} columns=${DIFFERENCES} empty="Both sides are equal." />
    <//>
    <${Card} title="Replayed queries"><${Table} rows=${result.queries} columns=${QUERIES} empty="The source reported no queries." /><//>`;
}

function Status({ status, reload }) {
  const { phase, collections, lagMillis, estimatedSeconds, error } = status;
  const title = phase[0].toUpperCase() + phase.slice(1).replace(/[A-Z]/, (it) => ` ${it.toLowerCase()}`);
  const notices = [["Stopped", error], ["The last cut-over was undone", status.cutoverError], ["Retrying after", status.retrying]];
  return html`
    <div class="stats">
      <${Stat} label="Phase" tone=${error ? "bad" : "good"} note=${status.source}>${title}<//>
      <${Stat} label="Collections" note="of ${count(collections.total)}">${count(collections.copied)}<//>
      <${Stat} label="Copied" note="of ${bytes(status.bytes.total)}${estimatedSeconds ? `, ${duration(estimatedSeconds)} left` : ""}">
        ${bytes(status.bytes.copied)}
      <//>
      <${Stat} label="Lag" note=${counted(status.changes, "change")}>${lagMillis === undefined ? "–" : `${(lagMillis / 1000).toFixed(1)} s`}<//>
    </div>
    ${notices.map(([label, text]) => text && html`<p class="notice bad">${label}: ${text}</p>`)}
    <${Verification} status=${status} reload=${reload} />`;
}

export function Migration() {
  const request = useRequest(() => admin({ quireMigrationStatus: 1 }), [], POLL_MILLIS);
  const none = html`<${Card}><${Empty}>There is no migration. Start one with <code>quired migrate --from URI --to URI</code>.<//><//>`;
  return html`
    <header><h1>Migration</h1></header>
    <${Loaded} request=${request}>${(it) => (it.phase === "none" ? none : html`<${Status} status=${it} reload=${request.reload} />`)}<//>`;
}
