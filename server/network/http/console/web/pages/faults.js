// Injects faults into this member, and shows how the replica set reacts.
import { html, useState } from "/libraries.mjs";
import { Chart } from "../components/chart.js";
import { Editor } from "../components/editor.js";
import { Action, Card, Empty, Failure, Loaded } from "../components/elements.js";
import { onFields, useAction, useRequest } from "../components/hooks.js";
import { Members, lastSamples, useHistory, useMembers } from "../components/members.js";
import { admin } from "../driver/client.js";
import { parse } from "../driver/syntax.js";
import { LATENCY, THROUGHPUT } from "./overview.js";

const LINKS = "quirePeerTraffic";
const STORAGE_KEY = "failPoints";

const example = (name, mode, data) => ({ current: `{ configureFailPoint: "${name}", mode: ${mode}, data: ${data} }` });
const EXAMPLES = {
  "Fail inserts": example("failCommand", "{ times: 3 }", '{ failCommands: ["insert"], errorCode: 91 }'),
  "Slow disk": example("quireDisk", '"alwaysOn"', '{ target: "log", action: "delay", delayMS: 20 }'),
  "Slow network": example(LINKS, '"alwaysOn"', '{ action: "delay", delayMS: 100 }'),
  "Stop applying the log": example("rsSyncApplyStop", '"alwaysOn"', "{}"),
};

/** The server does not list its fail points, so the tab remembers those that it set, with the peers that they cut. */
function useFailPoints() {
  const stored = () => JSON.parse(sessionStorage.getItem(STORAGE_KEY)) ?? {};
  const [points, setPoints] = useState(stored);
  const configure = async ({ configureFailPoint: name, mode, data }) => {
    await admin({ configureFailPoint: name, mode, data });
    sessionStorage.setItem(STORAGE_KEY, JSON.stringify({ ...stored(), [name]: mode === "off" ? undefined : (data?.peers ?? []) }));
    setPoints(stored());
  };
  return [points, configure];
}

function Controls({ server }) {
  const [members, history, action] = [useMembers(server), useHistory(), useAction()];
  const [points, configure] = useFailPoints();
  const [text, setText] = useState(EXAMPLES["Fail inserts"]);
  const cut = points[LINKS] ?? [];
  const setCut = (peers) =>
    configure({ configureFailPoint: LINKS, ...(peers.length ? { mode: "alwaysOn", data: { action: "cut", peers } } : { mode: "off" }) });
  const button = (label, act) => html`<${Action} act=${() => act().then(members.reload)}>${label}<//>`;
  const fault = ({ self, name, stateStr }) => {
    if (self && stateStr === "PRIMARY") return button("Step down", () => admin({ replSetStepDown: 10, secondaryCatchUpPeriodSecs: 5 }));
    if (self) return button("Step up", () => admin({ replSetStepUp: 1 }));
    if (cut.includes(name)) return button("Restore link", () => setCut(cut.filter((it) => it !== name)));
    return button("Cut link", () => setCut([...cut, name]));
  };
  const tools = html`
    ${Object.keys(points).map((name) => button(`Turn off ${name}`, () => configure({ configureFailPoint: name, mode: "off" })))}
    <select aria-label="Example" onChange=${({ target }) => setText(EXAMPLES[target.value])}>
      ${Object.keys(EXAMPLES).map((name) => html`<option>${name}</option>`)}
    </select>`;
  const samples = lastSamples(history.data ?? [], 300_000);
  return html`
    <${Members} request=${members} extraColumns=${[["", fault, "number"]]} />
    <${Card} title="Fail points" tools=${tools}>
      <form class="row" onSubmit=${onFields(() => action.start(() => configure(Object.fromEntries(parse(text.current)))))}>
        <${Editor} label="Command" text=${text} /><button class="primary">Set</button>
      </form>
      <${Failure} error=${action.error} />
    <//>
    <div class="columns">${[THROUGHPUT, LATENCY].map((chart) => html`<${Chart} ...${chart} samples=${samples} />`)}</div>`;
}

export function Faults({ server }) {
  const request = useRequest(() => admin({ listCommands: 1 }), []);
  const off = html`<${Card}><${Empty}>To inject faults, start a test server with <code>--setParameter enableTestCommands=1</code>.<//><//>`;
  return html`
    <header><h1>Faults</h1></header>
    <${Loaded} request=${request}>${(it) => (it.commands.configureFailPoint ? html`<${Controls} server=${server} />` : off)}<//>`;
}
