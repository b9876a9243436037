// Indexes to create, and indexes to drop.
import { html } from "/libraries.mjs";
import { Badge, Card, Code, Empty, Failure, Loaded, Table } from "../components/elements.js";
import { useRequest } from "../components/hooks.js";
import { Advice, adviseIndex, shellCollection } from "../components/plan.js";
import { bytes, micros, quantity, utc } from "../components/units.js";
import { admin } from "../driver/client.js";
import { formatLine } from "../driver/syntax.js";
import { Shape, loadShapes } from "./queries.js";

const SHAPES_MAX = 30;
const EXAMINED_MIN = 100;

const isExpensive = (it) => it.docsExamined >= Math.max(EXAMINED_MIN * it.count, 2 * it.returned);

async function loadAdvice() {
  const found = [];
  for (const shape of (await loadShapes()).filter(isExpensive).slice(0, SHAPES_MAX)) {
    try {
      if (!shape.example) throw new Error("The query was too large to keep, or your user may not see its values.");
      const advice = await adviseIndex(shape.database, shape.example);
      if (advice.indexes.length) found.push({ shape, advice });
    } catch (error) {
      found.push({ shape, error });
    }
  }
  return found;
}

function Missing() {
  const request = useRequest(loadAdvice, []);
  const item = ({ shape, advice, error }) => html`
    <article key=${shape.id}>
      <div class="row">
        <div class="grow">${Shape(shape)}</div>
        <${Badge} tone="warn">Examines ${quantity(shape.docsExamined / shape.count)} per run<//>
        <${Badge}>${micros(shape.totalMicros)} in total<//>
      </div>
      <${Failure} error=${error} />
      ${advice && html`<${Advice} database=${shape.database} advice=${advice} onCreated=${request.reload} />`}
    </article>`;
  const list = (found) => (found.length ? found.map(item) : html`<${Empty}>No recorded query needs a new index. Updates and deletes are not recorded.<//>`);
  return html`<${Card} title="Suggested indexes"><${Loaded} request=${request}>${list}<//><//>`;
}

function Superfluous() {
  const request = useRequest(() => admin({ quireIndexReport: 1 }), []);
  const columns = [
    ["Index", (it) => html`
      <div><b>${it.name}</b> <span class="muted">${it.database}.${it.collection}</span></div>
      <${Code} text="${shellCollection(it.database, it.collection)}.dropIndex(${formatLine(it.name, Infinity)})" />`],
    ["Problem", (it) => (it.coveredBy ? `Redundant with ${it.coveredBy}` : `Unused since ${utc(it.since)}`)],
    ["Size", (it) => bytes(it.bytes), "number"],
  ];
  const note = html`<span class="muted">Each member counts its own use. Check all members before you drop an index.</span>`;
  const table = ({ indexes, truncated }) => html`
    <${Table} rows=${indexes} columns=${columns} empty="None found." />
    ${truncated && html`<${Empty}>Only the first ${indexes.length} are shown.<//>`}`;
  return html`<${Card} title="Unused and redundant indexes" tools=${note}><${Loaded} request=${request}>${table}<//><//>`;
}

export const IndexAdvice = () => html`<header><h1>Index advice</h1></header><${Missing} /><${Superfluous} />`;
