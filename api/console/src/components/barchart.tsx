// A chart with one bar for each day or revision.
import { useEffect, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import { mountPlot } from "./plot";

/** Bars of one colour. Each layer is drawn over the previous ones, and tone is the class that has its colour. */
export interface Layer { name: string; tone: string; values: (number | null)[] }

export interface BarChartProps {
  title: string;
  /** The label below each bar. */
  labels: string[];
  layers: Layer[];
  /** The marks of the vertical axis, from its bottom to its top. Without them, the axis counts from zero. */
  ticks?: [value: number, label: string][];
  /** A dashed line across the bars. */
  target?: { value: number; name: string };
  /** Describes the bar under the pointer. */
  describe: (bar: number) => string;
}

const height = 210;

/** The part of the vertical axis below its lowest mark. It tells the lowest value apart from a missing one. */
const footing = 0.04;

export function BarChart({ title, labels, layers, ticks, target, describe }: BarChartProps) {
  const figure = useRef<HTMLElement>(null);
  const [pointed, setPointed] = useState<number>();
  const used = layers.filter((layer) => layer.values.some((value) => value !== null));
  useEffect(() => {
    const place = figure.current!.querySelector<HTMLElement>(".plot")!;
    const options = plotOptions(figure.current!, { labels, layers: used, ticks, target }, setPointed);
    const data: uPlot.AlignedData = [labels.map((_, i) => i), ...used.map((layer) => layer.values)];
    return mountPlot(place, { ...options, height }, data);
  }, [JSON.stringify([labels, used, ticks, target])]);
  const pointsAtBar = pointed !== undefined && pointed < labels.length;
  return (
    <figure class="barchart" ref={figure} aria-label={title}>
      <div class="plot" />
      <ul class="legend">
        {used.map((layer) => <li key={layer.name}><i class={layer.tone} />{layer.name}</li>)}
        {target && <li><i class="target" />{target.name}</li>}
      </ul>
      <figcaption>{pointsAtBar ? describe(pointed) : title}</figcaption>
    </figure>
  );
}

function plotOptions(
  figure: HTMLElement, { labels, layers, ticks, target }: Omit<BarChartProps, "title" | "describe">, point: (bar?: number) => void,
): Omit<uPlot.Options, "width" | "height"> {
  // Each drawing reads the colours again, because the system may switch between light and dark.
  const colorOf = (selector: string) => () => getComputedStyle(figure.querySelector(selector) ?? figure).color;
  const soft = colorOf("figcaption");
  const axis = { stroke: soft, ticks: { show: false } };
  const range = (most: number): uPlot.Range.MinMax => {
    if (!ticks) return [0, Math.max(1, most * 1.05)];
    const lowest = ticks[0]![0];
    const highest = ticks.at(-1)![0];
    return [lowest - footing * (highest - lowest), highest];
  };
  const wholeNumbers = [1, 10, 100, 1000, 10_000, 100_000].flatMap((power) => [power, 2 * power, 5 * power]);
  const vertical: uPlot.Axis = ticks ? { splits: ticks.map(([value]) => value), values: ticks.map(([, label]) => label) } : { incrs: wholeNumbers };
  return {
    legend: { show: false },
    padding: [10, 16, 0, 0],
    cursor: { y: false, points: { show: false }, drag: { x: false, y: false } },
    scales: { x: { time: false, range: () => [-0.5, labels.length - 0.5] }, y: { range: (_, __, most) => range(most) } },
    axes: [
      { ...axis, size: 28, space: 64, grid: { show: false }, incrs: wholeNumbers, values: (_, bars) => bars.map((i) => labels[i] ?? "") },
      { ...axis, ...vertical, size: 72, grid: { stroke: soft, width: 0.2 } },
    ],
    series: [{}, ...layers.map((layer): uPlot.Series => ({
      fill: colorOf(`.legend .${layer.tone}`),
      fillTo: (plot) => plot.scales.y!.min!,
      width: 0,
      points: { show: false },
      paths: uPlot.paths.bars!({ size: [0.75, 48] }),
    }))],
    hooks: {
      setCursor: [(plot) => point(plot.cursor.idx ?? undefined)],
      draw: [(plot) => target && drawTarget(plot, target.value, colorOf(".legend .target")())],
    },
  };
}

function drawTarget(plot: uPlot, value: number, color: string) {
  const { ctx, bbox } = plot;
  const y = plot.valToPos(value, "y", true);
  ctx.save();
  ctx.strokeStyle = color;
  ctx.lineWidth = 1.5 * devicePixelRatio;
  ctx.setLineDash([6 * devicePixelRatio, 4 * devicePixelRatio]);
  ctx.beginPath();
  ctx.moveTo(bbox.left, y);
  ctx.lineTo(bbox.left + bbox.width, y);
  ctx.stroke();
  ctx.restore();
}
