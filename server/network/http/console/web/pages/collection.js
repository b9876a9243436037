// One collection: queries, indexes and live changes.
import { html, useEffect, useMemo, useRef, useState } from "/libraries.mjs";
import { Editor } from "../components/editor.js";
import { Badge, Card, Code, Dialog, Empty, Failure, Loaded, Table, Tabs } from "../components/elements.js";
import { POLL_MILLIS, onFields, useAction, useRequest } from "../components/hooks.js";
import { Plan } from "../components/plan.js";
import { bytes, count, utc } from "../components/units.js";
import { batches, readAll, run } from "../driver/client.js";
import { format, formatLine, parse } from "../driver/syntax.js";
import { plain } from "../driver/values.js";
import { DocumentDialog } from "./document.js";

const PAGE_DOCUMENTS = 20;
const PREVIEW_CHARACTERS = 1200;
const EVENTS_MAX = 100;

const optional = (text) => (text.current.trim() ? parse(text.current) : undefined);

/** Runs the command that `build` returns, and reads its results one page at a time. */
function useCursor(database, build) {
  const action = useAction();
  const open = useRef();
  const stop = () => {
    open.current?.controller.abort();
    open.current?.pages.return();
  };
  useEffect(() => stop, []);
  const read = async (skipped) => {
    const [{ pages, command }, started] = [open.current, performance.now()];
    return { ...(await pages.next()).value, command, skipped, millis: Math.round(performance.now() - started) };
  };
  const begin = () => {
    stop();
    const [command, controller] = [build(), new AbortController()];
    const pages = batches(database, command, { signal: controller.signal, batchSize: PAGE_DOCUMENTS });
    open.current = { command, controller, pages };
    return read(0);
  };
  const start = () => action.isRunning || action.start(begin);
  const next = () => action.start(() => read(action.data.skipped + action.data.documents.length));
  return { ...action, start, stop, next };
}

function Result({ document, onOpen }) {
  const preview = useMemo(() => html`<${Code} text=${format(document, { limit: PREVIEW_CHARACTERS, width: 110 })} />`, [document]);
  return html`
    <article class="result">
      ${preview}<span class="muted nowrap">${bytes(document.bytes.length)}</span><button onClick=${onOpen}>Open</button>
    </article>`;
}

function Query({ namespace, build, isFind, children }) {
  const cursor = useCursor(namespace.database, build);
  const [dialog, setDialog] = useState();
  useEffect(() => void (isFind && cursor.start()), []);
  const { documents, hasMore, skipped, millis, command } = cursor.data ?? {};
  const close = () => setDialog();
  const saved = () => {
    close();
    cursor.start();
  };
  // A projection or a pipeline does not return the stored document.
  const open = (document) => setDialog(html`
    <${DocumentDialog} namespace=${namespace} original=${document} onClose=${close} onSaved=${saved}
      isDerived=${document && (!isFind || command.projection?.size > 0)} />`);
  const explain = () => setDialog(html`
    <${Dialog} title="Explain" onClose=${close}><${Plan} database=${namespace.database} command=${command} /><//>`);
  const tools = documents && html`
    <span class="muted">${documents.length > 0 && `${count(skipped + 1)}–${count(skipped + documents.length)}, `}${millis} ms</span>
    <button onClick=${explain}>Explain</button>
    ${isFind && html`<button onClick=${() => open()}>Insert</button>`}
    <button disabled=${!hasMore} onClick=${cursor.next}>Next</button>`;
  return html`
    <form class="card ${isFind ? "find" : "pipeline"}" onSubmit=${onFields(cursor.start)}>
      <div class="row">
        ${children}
        <button class="primary" title="Ctrl-Enter" disabled=${cursor.isRunning}>Run</button>
        <button type="button" disabled=${!cursor.isRunning} onClick=${cursor.stop}>Stop</button>
      </div>
      <${Failure} error=${cursor.error} />
    </form>
    ${documents && html`
      <${Card} title="Results" tools=${tools}>
        ${documents.map((it) => html`<${Result} document=${it} onOpen=${() => open(it)} />`)}
        ${!documents.length && html`<${Empty}>No documents.<//>`}
      <//>`}
    ${dialog}`;
}

function Documents({ namespace, texts }) {
  const build = () => {
    const [filter, sort, projection] = [texts.filter, texts.sort, texts.projection].map(optional);
    return { find: namespace.collection, filter, sort, projection, batchSize: PAGE_DOCUMENTS };
  };
  return html`
    <${Query} namespace=${namespace} build=${build} isFind>
      <${Editor} label="Filter" text=${texts.filter} hint='{ status: "open", total: { $gt: 100 } }' />
      <${Editor} label="Sort" text=${texts.sort} hint="{ _id: -1 }" />
      <${Editor} label="Projection" text=${texts.projection} hint="{ name: 1 }" />
    <//>`;
}

function Pipeline({ namespace, texts }) {
  const cursor = { batchSize: PAGE_DOCUMENTS };
  const build = () => ({ aggregate: namespace.collection, pipeline: optional(texts.pipeline) ?? [], cursor });
  return html`<${Query} namespace=${namespace} build=${build}><${Editor} label="Stages" text=${texts.pipeline} /><//>`;
}

const STATUS_TONES = { READY: "good", FAILED: "bad" };

/** Shows nothing on an error, because search may be disabled or the user may lack the privilege. */
function SearchIndexes({ database, collection }) {
  const command = { aggregate: collection, pipeline: [{ $listSearchIndexes: {} }], cursor: {} };
  // Polling follows the progress of builds, so an empty list is not requested again.
  const load = (previous) => (previous?.length === 0 ? previous : readAll(database, command).then(plain, () => []));
  const { data } = useRequest(load, [], POLL_MILLIS);
  const detail = (it) => it.statusDetail?.[0] ?? {};
  const columns = [
    ["Name", (it) => it.name],
    ["Type", (it) => it.type],
    ["Status", (it) => html`<${Badge} tone=${STATUS_TONES[it.status]}>${it.status}<//> ${it.message ?? detail(it).message}`],
    ["Documents", (it) => count(detail(it).documents), "number"],
    ["Size", (it) => bytes(detail(it).indexBytes), "number"],
  ];
  return data?.length > 0 && html`<${Card} title="Search indexes"><${Table} rows=${data} columns=${columns} /><//>`;
}

function Indexes({ namespace: { database, collection } }) {
  const request = useRequest(() => readAll(database, { listIndexes: collection }), []);
  const stats = useRequest(() => run(database, { collStats: collection }, { exact: ["indexSizes"] }), []);
  const options = (it) => new Map([...it].filter(([name]) => !["v", "key", "name"].includes(name)));
  const columns = [
    ["Name", (it) => it.get("name")],
    ["Key", (it) => html`<${Code} text=${formatLine(it.get("key"))} />`],
    ["Options", (it) => options(it).size > 0 && html`<${Code} text=${formatLine(options(it))} />`],
    ["Size", (it) => bytes(plain(stats.data?.indexSizes?.get(it.get("name")))), "number"],
  ];
  const table = (rows) => html`<${Table} rows=${rows} columns=${columns} empty="No indexes." />`;
  return html`
    <${Card} title="Indexes"><${Loaded} request=${request}>${table}<//><//>
    <${SearchIndexes} database=${database} collection=${collection} />`;
}

/** Keeps only text, so that large events do not stay in memory. */
function summarise(event) {
  const change = event.get("fullDocument") ?? new Map(["documentKey", "updateDescription"].flatMap((it) => [...(event.get(it) ?? [])]));
  return { time: new Date(event.get("clusterTime").t * 1000), type: event.get("operationType"), text: formatLine(change) };
}

function Changes({ namespace: { database, collection } }) {
  const [events, setEvents] = useState([]);
  const [{ state, error }, setState] = useState({ state: "Starting" });
  const isStopped = state === "Stopped";
  const watch = async (signal) => {
    const command = { aggregate: collection, pipeline: [{ $changeStream: {} }], cursor: {} };
    for await (const { documents } of batches(database, command, { signal, batchSize: 1000 })) {
      if (signal.aborted) return;
      setState({ state: "Live" });
      setEvents((old) => [...documents.slice(-EVENTS_MAX).map(summarise).reverse(), ...old].slice(0, EVENTS_MAX));
      await new Promise((resolve) => setTimeout(resolve, 250));
    }
  };
  useEffect(() => {
    if (isStopped) return;
    const controller = new AbortController();
    const ended = (error) => controller.signal.aborted || setState({ state: "Stopped", error });
    watch(controller.signal).then(ended, ended);
    return () => controller.abort();
  }, [isStopped]);
  const tools = html`
    <${Badge} tone=${state === "Live" ? "good" : ""}>${state}<//>
    <button onClick=${() => setState({ state: isStopped ? "Starting" : "Stopped" })}>${isStopped ? "Watch" : "Stop"}</button>`;
  const columns = [
    ["Time", (it) => utc(it.time), "nowrap"],
    ["Type", (it) => html`<${Badge}>${it.type}<//>`],
    ["Change", (it) => html`<${Code} text=${it.text} />`],
  ];
  return html`
    <${Card} title="Changes" tools=${tools}>
      <${Failure} error=${error} />
      <${Table} rows=${events} columns=${columns} empty="New writes to this collection appear here." />
    <//>`;
}

const TABS = { Documents, Pipeline, Indexes, Changes };

export function Collection(namespace) {
  const [tab, setTab] = useState("Documents");
  const pipeline = useRef("[\n  { $match: {} },\n  { $limit: 100 }\n]");
  const texts = { filter: useRef(""), sort: useRef(""), projection: useRef(""), pipeline };
  return html`
    <${Tabs} names=${Object.keys(TABS)} selected=${tab} onSelect=${setTab} />
    <${TABS[tab]} namespace=${namespace} texts=${texts} />`;
}
