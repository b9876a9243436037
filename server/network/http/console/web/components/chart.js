// A time series chart of the server's samples, with elections marked.
import { html, uPlot, useLayoutEffect, useRef } from "/libraries.mjs";
import { Card } from "./elements.js";

const HEIGHT = 150;
// These colours suit both the light and the dark theme.
const LINES = ["#6672e8", "#14a38b", "#d9639b"];
const [TEXT, GRID, ELECTION] = ["#7d8496", "#7d849624", "#d08a12"];

const seconds = (sample) => sample.time / 1000;

/** Returns the samples in which a primary first appears in its term. */
export function elections(samples) {
  const led = samples.filter((sample) => sample.primary);
  return led.filter((sample, at) => at > 0 && sample.term !== led[at - 1].term);
}

function markElections(plot, samples) {
  const { ctx, bbox } = plot;
  ctx.save();
  Object.assign(ctx, { fillStyle: ELECTION, textAlign: "right", font: `${10 * devicePixelRatio}px system-ui` });
  const label = "election ";
  let previous = bbox.left;
  for (const sample of elections(samples)) {
    const x = plot.valToPos(seconds(sample), "x", true);
    ctx.fillRect(x, bbox.top, devicePixelRatio, bbox.height);
    if (x - previous > ctx.measureText(label).width) ctx.fillText(label, x, bbox.top + 6 * devicePixelRatio);
    previous = x;
  }
  ctx.restore();
}

/** `series` maps each label to a field of the samples. */
export function Chart({ title, samples, series, unit }) {
  const [parent, plot, latest] = [useRef(), useRef(), useRef()];
  latest.current = samples;
  useLayoutEffect(() => {
    const axis = { stroke: TEXT, font: "11px system-ui", grid: { stroke: GRID, width: 1 }, ticks: { show: false } };
    const clock = (time) => new Date(time * 1000).toLocaleTimeString("en-GB");
    const line = (label, at) => ({
      label,
      stroke: LINES[at],
      fill: `${LINES[at]}14`,
      width: 1.75,
      // A sample between two gaps has no line, so it needs a point.
      points: { show: false, filter: (self, index) => isolated(self.data[index]) },
      value: (self, value, index, hovered) => unit(hovered === null ? self.data[index]?.at(-1) : value),
    });
    const options = {
      width: parent.current.clientWidth,
      height: HEIGHT,
      cursor: { y: false, drag: { x: false }, sync: { key: "time" } },
      scales: { y: { range: (_, __, max) => [0, max * 1.15 || 1] } },
      axes: [
        { ...axis, size: 24, space: 80, incrs: [1, 5, 10, 30, 60, 120, 300, 600, 1200], values: (_, at) => at.map(clock) },
        { ...axis, size: 56, values: (_, ticks) => ticks.map(unit) },
      ],
      series: [{}, ...Object.keys(series).map(line)],
      hooks: { draw: [(self) => markElections(self, latest.current)] },
    };
    plot.current = new uPlot(options, null, parent.current);
    const observer = new ResizeObserver(([{ contentRect: { width } }]) => plot.current.setSize({ width, height: HEIGHT }));
    observer.observe(parent.current);
    return () => {
      observer.disconnect();
      plot.current.destroy();
    };
  }, []);
  useLayoutEffect(() => {
    plot.current.setData([samples.map(seconds), ...Object.values(series).map((it) => samples.map((one) => one[it]))]);
  }, [samples]);
  return html`<${Card} title=${title}><div class="chart" ref=${parent} /><//>`;
}

function isolated(values) {
  const isSet = (at) => typeof values[at] === "number";
  return [...values.keys()].filter((at) => isSet(at) && !isSet(at - 1) && !isSet(at + 1));
}
