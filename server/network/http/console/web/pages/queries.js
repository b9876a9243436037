// Query shapes by total time, and running operations.
import { html, useState } from "/libraries.mjs";
import { Action, Card, Code, Dialog, Empty, Loaded, Table } from "../components/elements.js";
import { POLL_MILLIS, useRequest } from "../components/hooks.js";
import { Plan } from "../components/plan.js";
import { count, micros, quantity } from "../components/units.js";
import { admin } from "../driver/client.js";
import { UNAUTHORIZED } from "../driver/connection.js";
import { format, formatLine } from "../driver/syntax.js";

const OPERATIONS_MAX = 100;
/** Drivers and this page run these commands all the time. */
const MONITORING_COMMANDS = ["hello", "isMaster", "ismaster", "currentOp", "quireQueryShapes"];

export const loadShapes = async () => (await admin({ quireQueryShapes: 1 }, { exact: ["shape", "example"] })).shapes;

export const Shape = ({ database, collection, command, shape }) => html`
  <div><b>${database}.${collection}</b> <span class="muted">${command}</span></div>
  <${Code} text=${formatLine(shape, 160)} />`;

function Shapes() {
  const request = useRequest(loadShapes, [], 2 * POLL_MILLIS);
  const [selected, select] = useState();
  const share = (it) => html`${micros(it.totalMicros)}<progress max=${request.data[0].totalMicros} value=${it.totalMicros} />`;
  const columns = [
    ["Shape", Shape],
    ["Total time", share, "number"],
    ["Runs", (it) => count(it.count), "number"],
    ["Mean", (it) => micros(it.totalMicros / it.count), "number"],
    ["Slowest", (it) => micros(it.maxMicros), "number"],
    ["Examined", (it) => quantity(it.docsExamined / it.count), "number"],
    ["Returned", (it) => quantity(it.returned / it.count), "number"],
    ["", (it) => html`<button onClick=${() => select(it)}>Plan</button>`, "number"],
  ];
  const note = html`<span class="muted">Reads, sampled on this member. Documents examined and returned are per run.</span>`;
  return html`
    <${Card} title="Query shapes" tools=${note}>
      <${Loaded} request=${request}>
        ${(rows) => html`<${Table} rows=${rows} columns=${columns} id=${(it) => it.id} empty="No queries have run yet." />`}
      <//>
    <//>
    ${selected && html`
      <${Dialog} title="${selected.database}.${selected.collection}" onClose=${() => select()}>
        <pre><${Code} text=${format(selected.example ?? selected.shape, { limit: 2000 })} /></pre>
        ${selected.example
          ? html`<${Plan} database=${selected.database} command=${selected.example} />`
          : html`<${Empty}>A plan needs an example of the query. It was too large, or your user may not see it.<//>`}
      <//>`}`;
}

async function loadOperations({ $ownOps } = {}) {
  try {
    const { inprog } = await admin({ currentOp: 1, active: true, $ownOps }, { exact: ["command"] });
    const rows = inprog.filter((it) => it.command && !MONITORING_COMMANDS.includes(it.command.keys().next().value));
    return { $ownOps, rows: rows.sort((a, b) => b.microsecs_running - a.microsecs_running).slice(0, OPERATIONS_MAX) };
  } catch (error) {
    if (error.code !== UNAUTHORIZED || $ownOps) throw error;
    return loadOperations({ $ownOps: true });
  }
}

function Operations() {
  const request = useRequest(loadOperations, [], POLL_MILLIS);
  const kill = (it) => () => admin({ killOp: 1, op: it.opid }).then(request.reload);
  const columns = [
    ["Operation", (it) => html`<div><b>${it.ns}</b></div><${Code} text=${formatLine(it.command, 160)} />`],
    ["Client", (it) => it.appName ?? it.client, "nowrap"],
    ["Running for", (it) => micros(it.microsecs_running), "number"],
    ["", (it) => html`<${Action} kind="danger" act=${kill(it)}>Kill<//>`, "number"],
  ];
  return html`
    <${Card} title=${request.data?.$ownOps ? "Your running operations" : "Running operations"}>
      <${Loaded} request=${request}>
        ${({ rows }) => html`<${Table} rows=${rows} columns=${columns} id=${(it) => it.opid} empty="Nothing is running." />`}
      <//>
    <//>`;
}

export const Queries = () => html`<header><h1>Queries</h1></header><div class="scrolling"><${Shapes} /></div><${Operations} />`;
