// The life cycle of a uPlot chart.
import uPlot from "uplot";

/** Draws a chart that follows the width of its element and the system's colour scheme. The result removes it. */
export function mountPlot(element: HTMLElement, options: Omit<uPlot.Options, "width">, data: uPlot.AlignedData): () => void {
  const size = () => ({ width: element.clientWidth, height: options.height });
  const font = "12px " + getComputedStyle(element).fontFamily;
  const axes = options.axes?.map((axis) => ({ font, ...axis }));
  const plot = new uPlot({ ...options, axes, ...size() }, data, element);
  const observer = new ResizeObserver(() => plot.setSize(size()));
  observer.observe(element);
  const scheme = matchMedia("(prefers-color-scheme: dark)");
  scheme.onchange = () => plot.redraw();
  return () => {
    scheme.onchange = null;
    observer.disconnect();
    plot.destroy();
  };
}
