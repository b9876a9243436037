// The building blocks of the pages. Data only ever becomes text nodes, never markup.
import { html, useLayoutEffect, useRef } from "/libraries.mjs";
import { UNAUTHORIZED } from "../driver/connection.js";
import { useAction } from "./hooks.js";

export const link = (...parts) => `#/${parts.map(encodeURIComponent).join("/")}`;

export const Card = ({ title, tools, children }) => html`
  <section class="card" aria-label=${title}>
    ${title && html`<header><h2>${title}</h2>${tools}</header>`}${children}
  </section>`;

export const Stat = ({ label, tone = "", note, children }) => html`
  <div class="card stat"><span>${label}</span><strong class=${tone}>${children}</strong><span>${note}</span></div>`;

export const Badge = ({ tone = "", children }) => html`<span class="badge ${tone}">${children}</span>`;

export const Empty = ({ children }) => html`<p class="empty">${children}</p>`;

export const Failure = ({ error }) =>
  error && html`<p class="notice bad" role="alert"><b>${error.codeName}</b> ${error.message.slice(0, 2000)}</p>`;

export const Outcome = ({ of: { error, data } }) =>
  html`<${Failure} error=${error} />${data && html`<p class="notice good" role="status">${data}</p>`}`;

/** Shows a request's error, or passes its data to the child function. */
export function Loaded({ request: { data, error }, children }) {
  if (error?.code === UNAUTHORIZED) return html`<${Empty}>Your user lacks the privilege to see this.<//>`;
  if (data === undefined && !error) return html`<${Empty}>Loading…<//>`;
  return html`<${Failure} error=${error} />${data !== undefined && children(data)}`;
}

/** Each column is [heading, function from row to cell, optional class]. `id` returns a row's identity. */
export function Table({ rows, columns, id, empty }) {
  if (!rows.length) return html`<${Empty}>${empty}<//>`;
  const cells = (row) => columns.map(([, cell, kind]) => html`<td class=${kind}>${cell(row)}</td>`);
  return html`
    <table>
      <thead><tr>${columns.map(([heading, , kind]) => html`<th class=${kind}>${heading}</th>`)}</tr></thead>
      <tbody>${rows.map((row) => html`<tr key=${id?.(row)}>${cells(row)}</tr>`)}</tbody>
    </table>`;
}

export const Tabs = ({ names, selected, onSelect }) => html`
  <div class="tabs" role="tablist">
    ${names.map((name) => html`
      <button role="tab" aria-selected=${name === selected} onClick=${() => onSelect(name)}>${name}</button>`)}
  </div>`;

/** A button that shows the error of its action, and first asks `question` if there is one. */
export function Action({ act, question, kind, children }) {
  const action = useAction();
  const start = () => (!question || confirm(question)) && action.start(act);
  return html`
    <button class=${kind} disabled=${action.isRunning} onClick=${start}>${children}</button>
    <${Failure} error=${action.error} />`;
}

export function Dialog({ title, onClose, children }) {
  const element = useRef();
  useLayoutEffect(() => element.current.showModal(), []);
  return html`
    <dialog ref=${element} onClose=${onClose}>
      <${Card} title=${title} tools=${html`<button onClick=${onClose}>Close</button>`}>${children}<//>
    </dialog>`;
}

const TOKEN = /("(?:[^"\\\n]|\\.)*"(?!:))|("(?:[^"\\\n]|\\.)*"|[\w$]+(?=:))|(-?\d[\d.e+-]*|true|false|null)|\w+|[^"\w$-]+|./g;

/** Highlights the output of `format`. */
export function Code({ text }) {
  const tokens = [...text.matchAll(TOKEN)].map(([token, string, name, number]) => {
    const kind = (string && "tok-string") || (name && "tok-propertyName") || (number && "tok-number");
    return kind ? html`<span class=${kind}>${token}</span>` : token;
  });
  return html`<code>${tokens}</code>`;
}
