// A query's plan as a tree, and the index advice for it.
import { html } from "/libraries.mjs";
import { run } from "../driver/client.js";
import { formatLine } from "../driver/syntax.js";
import { plain } from "../driver/values.js";
import { Action, Code, Loaded } from "./elements.js";
import { useRequest } from "./hooks.js";

const DETAILS = ["indexName", "indexBounds", "filter", "sortPattern", "transformBy", "limitAmount", "skipAmount"];
const EXPENSIVE_STAGES = ["COLLSCAN", "SORT"];

function planNode(stage) {
  const details = [...stage].filter(([name]) => DETAILS.includes(name));
  const inputs = stage.get("inputStages") ?? [stage.get("inputStage")].filter(Boolean);
  return { name: stage.get("stage"), details, inputs: inputs.map(planNode) };
}

function planTree({ queryPlanner, stages }) {
  if (queryPlanner) return planNode(queryPlanner.get("winningPlan"));
  const stack = (input, [[name, options]]) =>
    name === "$cursor"
      ? planTree(Object.fromEntries(options))
      : { name, details: [["", options]], inputs: input ? [input] : [] };
  return stages.reduce(stack, undefined);
}

const Stage = ({ name, details, inputs }) => html`
  <li>
    <div class="stage">
      <b class=${EXPENSIVE_STAGES.includes(name) ? "warn" : ""}>${name}</b>
      ${details.map(([key, value]) => html`<div><span class="muted">${key}</span> <${Code} text=${formatLine(value)} /></div>`)}
    </div>
    <ul>${inputs.map(Stage)}</ul>
  </li>`;

export const adviseIndex = (database, command) => run(database, { quireAdviseIndex: command }, { exact: ["indexes"] });

/** Returns the mongosh expression for a collection. */
export const shellCollection = (database, collection) =>
  `db.getSiblingDB(${formatLine(database)}).getCollection(${formatLine(collection, Infinity)})`;

export function Advice({ database, advice: { collection, indexes, reason }, onCreated }) {
  const command = (index) => {
    const options = new Map([...index].filter(([name]) => name !== "key"));
    const text = [index.get("key"), options].map((it) => formatLine(it, Infinity)).join(", ");
    return html`<pre><${Code} text="${shellCollection(database, collection)}.createIndex(${text})" /></pre>`;
  };
  const create = () => run(database, { createIndexes: collection, indexes }).then(onCreated);
  const question = `Build ${plain(indexes).map((it) => it.name).join(" and ")} on ${database}.${collection} now?`;
  return html`
    <p class="muted">${reason}</p>
    ${indexes.length > 0 && html`
      <div class="row">
        <div class="grow">${indexes.map(command)}</div>
        <${Action} kind="primary" act=${create} question=${question}>Create index<//>
      </div>`}`;
}

export function Plan({ database, command }) {
  const explain = { explain: command, verbosity: "queryPlanner" };
  const plan = useRequest(() => run(database, explain, { exact: ["queryPlanner", "stages"] }).then(planTree), []);
  const advice = useRequest(() => adviseIndex(database, command), []);
  const reload = () => [plan, advice].forEach((it) => it.reload());
  return html`
    <h3>Plan</h3>
    <${Loaded} request=${plan}>${(tree) => html`<ul class="plan">${Stage(tree)}</ul>`}<//>
    <h3>Index advice</h3>
    <${Loaded} request=${advice}>${(it) => html`<${Advice} database=${database} advice=${it} onCreated=${reload} />`}<//>`;
}
