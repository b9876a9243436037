// The console's entry point: login, navigation and the connection's state.
import { html, render, useEffect, useErrorBoundary, useState } from "/libraries.mjs";
import { Badge, Failure, link } from "./components/elements.js";
import { POLL_MILLIS, onFields, useAction, useRequest } from "./components/hooks.js";
import { admin, logIn } from "./driver/client.js";
import { UNAUTHORIZED } from "./driver/connection.js";
import { IndexAdvice } from "./pages/advice.js";
import { Backups } from "./pages/backups.js";
import { Data } from "./pages/data.js";
import { Faults } from "./pages/faults.js";
import { Migration } from "./pages/migration.js";
import { Overview } from "./pages/overview.js";
import { Queries } from "./pages/queries.js";

const HEARTBEAT_TIMEOUT_MILLIS = 10_000;

const PAGES = [
  { id: "overview", title: "Overview", Content: Overview, icon: "M2 10h4l2-6 4 12 2-6h4" },
  { id: "queries", title: "Queries", Content: Queries, icon: "M9 3a6 6 0 1 0 .01 0M13.5 13.5L17 17" },
  { id: "advice", title: "Index advice", Content: IndexAdvice, icon: "M3 5h14M3 10h8M3 15h5M12 14l2 2 4-5" },
  { id: "data", title: "Data", Content: Data, icon: "M4 5c0-3 12-3 12 0s-12 3-12 0v10c0 3 12 3 12 0V5M4 10c0 3 12 3 12 0" },
  { id: "backups", title: "Backups", Content: Backups, icon: "M3 11a7 7 0 1 0 1-4.5M3 3v4h4M10 6.5V10l2.5 2" },
  { id: "migration", title: "Migration", Content: Migration, icon: "M3 7h13l-3-3M17 13H4l3 3" },
  { id: "faults", title: "Faults", Content: Faults, icon: "M11 2L4 11h5l-1 7 8-9h-5z" },
];

const Brand = () => html`<div class="brand"><img src="/icon.svg" alt="" />Quire</div>`;

function Login({ onLogin }) {
  const action = useAction();
  const submit = (fields) => action.start(() => logIn(fields).then(() => onLogin(`${fields.user}@${fields.database}`)));
  return html`
    <form class="card login" onSubmit=${onFields(submit)}>
      <${Brand} />
      <label class="field">User<input name="user" autocomplete="username" required autofocus /></label>
      <label class="field">Password<input name="password" type="password" autocomplete="current-password" required /></label>
      <label class="field">Authentication database<input name="database" defaultValue="admin" required /></label>
      <${Failure} error=${action.error} />
      <button class="primary" disabled=${action.isRunning}>Log in</button>
      <span class="muted">On a new server, create the first user with mongosh.</span>
    </form>`;
}

function Page({ children }) {
  const [error] = useErrorBoundary(console.error);
  return error ? html`<${Failure} error=${error} />` : children;
}

function Frame({ user }) {
  const [hash, setHash] = useState(location.hash);
  useEffect(() => {
    window.onhashchange = () => setHash(location.hash);
    window.onhashchange();
  }, []);
  const heartbeat = () => admin({ isMaster: 1 }, { signal: AbortSignal.timeout(HEARTBEAT_TIMEOUT_MILLIS) });
  const { data, error } = useRequest(heartbeat, [], POLL_MILLIS);
  const server = { ...data, isUnreachable: Boolean(error) };
  const [, id, ...path] = hash.split("/").filter(Boolean).map(decodeURIComponent);
  const page = PAGES.find((it) => it.id === id) ?? PAGES[0];
  const state = error ? "Unreachable" : server.ismaster ? "Primary" : server.secondary ? "Secondary" : "Not ready";
  const needsPrimary = data && !server.ismaster && ["data", "advice", "backups"].includes(page.id);
  return html`
    <nav>
      <${Brand} />
      ${PAGES.map((it) => html`
        <a href=${link(it.id)} aria-current=${it === page && "page"}><svg viewBox="0 0 20 20"><path d=${it.icon} /></svg>${it.title}</a>`)}
      <footer>
        <div><${Badge} tone=${error ? "bad" : "accent"}>${state}<//> ${server.setName}</div>
        <code>${server.me}</code>
        ${user ? html`${user}<button onClick=${() => location.reload()}>Log out</button>` : "Authentication is off"}
      </footer>
    </nav>
    <main>
      ${error && html`<p class="notice bad">${error.message} Reconnecting…</p>`}
      ${needsPrimary && html`
        <p class="notice warn">This member is read-only. ${server.primary && `To make changes, open the console of ${server.primary}.`}</p>`}
      ${data && html`<${Page} key=${hash}><${page.Content} server=${server} path=${path} /><//>`}
    </main>`;
}

function Console() {
  const [user, setUser] = useState();
  // The localhost exception does not permit this command.
  const { data, error } = useRequest(() => admin({ quireMetricsHistory: 1, after: new Date() }), []);
  if (error?.code === UNAUTHORIZED && !user) return html`<${Login} onLogin=${setUser} />`;
  if (error && !error.code) return html`<div class="card login"><${Brand} /><${Failure} error=${error} /></div>`;
  return (data || error) && html`<${Frame} user=${user} />`;
}

render(html`<${Console} />`, document.getElementById("console"));
