// The replica set's members and the server's history, for the Overview and Faults pages.
import { html } from "/libraries.mjs";
import { admin } from "../driver/client.js";
import { Badge, Card, Loaded, Table } from "./elements.js";
import { POLL_MILLIS, useRequest } from "./hooks.js";
import { duration } from "./units.js";

const HISTORY_MILLIS = 3_600_000;
const TONES = { PRIMARY: "accent", SECONDARY: "good", ARBITER: "good" };

export const isHealthy = (member) => member.stateStr in TONES;

export function useMembers({ setName }) {
  const load = async () => (setName ? (await admin({ replSetGetStatus: 1 })).members : []);
  return useRequest(load, [setName], POLL_MILLIS);
}

export function useHistory() {
  const load = async (known = []) => {
    const { samples } = await admin({ quireMetricsHistory: 1, after: known.at(-1)?.time });
    return lastSamples([...known, ...samples], HISTORY_MILLIS);
  };
  return useRequest(load, [], POLL_MILLIS);
}

export const lastSamples = (samples, millis) => samples.filter((it) => samples.at(-1).time - it.time <= millis);

export function Members({ request, extraColumns = [] }) {
  const primary = request.data?.find((it) => it.stateStr === "PRIMARY");
  const lag = (it) => Math.max(0, primary.optimeDate - it.optimeDate) / 1000;
  const state = (it) =>
    it.health ? html`<${Badge} tone=${TONES[it.stateStr] ?? "warn"}>${it.stateStr}<//>` : html`<${Badge} tone="bad">UNREACHABLE<//>`;
  const columns = [
    ["Member", (it) => html`<code>${it.name}</code> ${it.self && html`<span class="muted">this server</span>`}`],
    ["State", (it) => html`${state(it)} <span class="muted">${it.infoMessage}</span>`],
    ["Lag", (it) => (primary && it.stateStr === "SECONDARY" ? duration(lag(it)) : "–"), "number"],
    ["Uptime", (it) => (it.health ? duration(it.uptime) : "–"), "number"],
    ...extraColumns,
  ];
  const table = (rows) =>
    html`<${Table} rows=${rows} columns=${columns} id=${(it) => it.name} empty="This server is not in a replica set." />`;
  return html`<${Card} title="Members"><${Loaded} request=${request}>${table}<//><//>`;
}
