// The lists of databases and collections.
import { html, useState } from "/libraries.mjs";
import { Badge, Card, Dialog, Failure, Loaded, Table, link } from "../components/elements.js";
import { onFields, useAction, useRequest } from "../components/hooks.js";
import { bytes, count } from "../components/units.js";
import { admin, readAll, run } from "../driver/client.js";
import { Collection } from "./collection.js";

const PAGE_ROWS = 25;

/** A searchable, paged table. Statistics are loaded only for the visible rows, by `loadStats`. */
function Listing({ title, all, columns, loadStats, empty }) {
  const [{ search, first }, show] = useState({ search: "", first: 0 });
  const found = all.filter((it) => it.name.toLowerCase().includes(search.toLowerCase()));
  const page = found.slice(first, first + PAGE_ROWS);
  const load = async () => {
    const loaded = new Map();
    // A row has no statistics if it is a view, or if the user lacks the privilege.
    for (const { name } of page) loaded.set(name, await loadStats(name).catch(() => ({})));
    return loaded;
  };
  const stats = useRequest(load, page.map((it) => it.name));
  const rows = page.map((it) => ({ ...stats.data?.get(it.name), ...it }));
  const turn = (step) => () => show({ search, first: first + step * PAGE_ROWS });
  const tools = html`
    ${found.length > PAGE_ROWS && html`
      <span class="muted">${count(first + 1)}–${count(first + page.length)} of ${count(found.length)}</span>
      <button disabled=${first === 0} onClick=${turn(-1)}>Previous</button>
      <button disabled=${first + PAGE_ROWS >= found.length} onClick=${turn(1)}>Next</button>`}
    <input type="search" placeholder="Search" onInput=${({ target }) => show({ search: target.value, first: 0 })} />`;
  return html`
    <${Card} title=${title} tools=${tools}>
      <${Table} rows=${rows} columns=${columns} empty=${search ? "Nothing matches." : empty} />
    <//>`;
}

function Databases() {
  const request = useRequest(() => admin({ listDatabases: 1, nameOnly: true }), []);
  const columns = [
    ["Name", (it) => html`<a href=${link("data", it.name)}>${it.name}</a>`],
    ["Collections", (it) => count(it.collections), "number"],
    ["Documents", (it) => count(it.objects), "number"],
    ["Data size", (it) => bytes(it.dataSize), "number"],
    ["Index size", (it) => bytes(it.indexSize), "number"],
  ];
  const listing = ({ databases }) => html`
    <${Listing} title="Databases" all=${databases} columns=${columns} loadStats=${(name) => run(name, { dbStats: 1 })}
      empty="There are no databases yet. Create a collection to start one." />`;
  return html`<${Loaded} request=${request}>${listing}<//>`;
}

function Collections({ database }) {
  const load = async () => {
    const all = await readAll(database, { listCollections: 1, nameOnly: true, authorizedCollections: true });
    return all.map((it) => Object.fromEntries(it));
  };
  const request = useRequest(load, []);
  const kind = (it) => it.type !== "collection" && html`<${Badge}>${it.type}<//>`;
  const columns = [
    ["Name", (it) => html`<a href=${link("data", database, it.name)}>${it.name}</a> ${kind(it)}`],
    ["Documents", (it) => count(it.count), "number"],
    ["Data size", (it) => bytes(it.size), "number"],
    ["Indexes", (it) => count(it.nindexes), "number"],
    ["Index size", (it) => bytes(it.totalIndexSize), "number"],
  ];
  const listing = (all) => html`
    <${Listing} title="Collections" all=${all} columns=${columns} loadStats=${(name) => run(database, { collStats: name })}
      empty="This database has no collections." />`;
  return html`<${Loaded} request=${request}>${listing}<//>`;
}

function NewCollection({ database }) {
  const [isOpen, setOpen] = useState(false);
  const action = useAction();
  const create = async (fields) => {
    await run(fields.database, { create: fields.collection });
    location.hash = link("data", fields.database, fields.collection);
  };
  return html`
    <button onClick=${() => setOpen(true)}>New collection</button>
    ${isOpen && html`
      <${Dialog} title="New collection" onClose=${() => setOpen(false)}>
        <form class="row" onSubmit=${onFields((fields) => action.start(() => create(fields)))}>
          <label class="field">Database<input name="database" defaultValue=${database} required /></label>
          <label class="field">Collection<input name="collection" required /></label>
          <button class="primary">Create</button>
        </form>
        <${Failure} error=${action.error} />
      <//>`}`;
}

export function Data({ path }) {
  const [database, collection] = path;
  const parents = ["Data", ...path];
  const title = parents.pop();
  const Content = [Databases, Collections, Collection][Math.min(path.length, 2)];
  return html`
    <header>
      <h1>${parents.map((name, at) => html`<a href=${link("data", ...path.slice(0, at))}>${name}</a><i>/</i>`)}${title}</h1>
      ${!collection && html`<${NewCollection} database=${database} />`}
    </header>
    <${Content} database=${database} collection=${collection} />`;
}
