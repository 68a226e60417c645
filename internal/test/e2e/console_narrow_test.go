//go:build full

package e2e

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/test/local"
)

// lostContent lists what a narrow window hides: cells, the labels of cells, clamped text, and whatever
// needs sideways scrolling. Text in a summary may be clamped, because it opens. Each call unfolds
// the tables, because a chart and its table can arrive after the rest of a page.
const lostContent = `(() => {
	for (const fold of document.querySelectorAll("main details:has(table)")) fold.open = true;
	const lost = [];
	const width = document.documentElement.clientWidth;
	if (document.documentElement.scrollWidth > width) lost.push("the page is " + document.documentElement.scrollWidth + " pixels wide");
	for (const cell of document.querySelectorAll("main table:not(.u-legend) td")) {
		const text = cell.textContent.trim(), box = cell.getBoundingClientRect();
		if (!text) continue;
		if (!cell.checkVisibility() || box.width < 2 || box.right > width) lost.push("hidden cell: " + text);
		if (cell.scrollWidth > cell.clientWidth + 1) lost.push("overflowing cell: " + text);
		const heading = cell.closest("table").tHead.rows[0].cells[cell.cellIndex];
		const labelled = heading.offsetWidth > 1 || getComputedStyle(cell, "::before").content.includes(heading.textContent);
		if (!labelled) lost.push("cell without its heading: " + text);
	}
	for (const e of document.querySelectorAll("main *:not(summary *)")) {
		if (getComputedStyle(e).webkitLineClamp !== "none" && e.scrollHeight > e.clientHeight) lost.push("clamped: " + e.textContent);
	}
	return lost.join("\n");
})()`

func (b *browser) losesNothingAt320Pixels() {
	b.t.Helper()
	b.resize(320)
	b.does("show everything", lostContent)
	b.resize(1440)
}

// TestConsoleAt320Pixels visits every page at the width of a small phone, which is also that of a
// window of 1,280 pixels at 400% zoom. TestConsoleMachines checks the tables that need agents.
func TestConsoleAt320Pixels(t *testing.T) {
	t.Parallel()
	const host = "a-rather-long-name-of-a-shop.eu-central.example.com"
	const proxy = "edge-0123456789abcdef0123456789abcdef0123456789"
	c := startCluster(t, 1, local.TestDatabase(t), "--secrets-key-file", secretsKey(t))
	port := freePorts(t, 1)[0]
	for _, name := range []string{"first", "second"} {
		cert, key := certificate(t, name)
		c.ecpctl(0, "", "secrets", "put", "edge-tls", "--cert", cert, "--key", key)
	}
	for _, address := range []string{"127.0.0.2:1", "127.0.0.1:1"} {
		c.ecpctl(0, "", "endpoints", "put", "web", address)
	}
	c.ecpctl(0, fmt.Sprintf("{name: inventory, http: {url: %q}, services: {api: {}}}", newTargetList(t).URL), "sources", "apply", "-f", "-")
	c.ecpctl(0, "", "expose", host, "web", "--no-tls", "--fleet", "edge", "--http-port", strconv.Itoa(port))
	c.startEnvoy(bootstrap.Options{Proxy: proxy, Fleet: "edge", MetricsInterval: time.Second})
	p := &sitesPage{browser: openConsole(t, c.nodes[0].URL()), cluster: c, port: port}
	p.load(host, "/"+strings.Repeat("long-path/", 15))
	p.shows("h1", "^Overview$")

	// Each page has a text that shows that its data has arrived.
	pages := map[string]string{
		"overview": "Newest revision", "sites": host, "sites/edge/" + host: "long-path", "sites/edge/" + host + "/edit": "Forward to",
		"new-site": "Add", "requests": "long-path", "proxies": proxy, "proxies/" + proxy: "Build",
		"fleets": "connected", "fleets/edge": proxy, "fleets/edge/routes": host, "fleets/edge/traffic": "Req/s",
		"fleets/edge/documents": "HTTPRoute", "fleets/edge/config": "listener", "fleets/edge/history": "anonymous",
		"fleets/edge/machines": "machine", "fleets/edge/change": "Apply", "fleets/edge/strategy": "step",
		"services": "web", "services/web": "Replaced", "sources": "inventory", "sources/inventory": "api",
		"secrets": "edge-tls", "secrets/edge-tls": "Replaced", "certificates": "edge-tls",
		"events": "edge", "audit": "Request ID", "reports": "Availability", "cluster": c.nodes[0].ID,
	}
	menu, err := p.eval(`[...document.querySelectorAll('nav a[href^="#/default/"]')].map((a) => a.hash).join(" ")`)
	if err != nil || menu == "" {
		t.Fatalf("the page has no menu: %v", err)
	}
	for address := range strings.FieldsSeq(menu) {
		page := strings.TrimPrefix(address, "#/default/")
		if _, listed := pages[page]; !listed {
			pages[page] = ""
		}
	}

	p.resize(320)
	for page, text := range pages {
		p.does("leave the page", `location.hash = "#/default/new-site", document.querySelector("[name=targets]") ? "" : "not yet"`)
		p.does("open "+page, fmt.Sprintf(`location.hash = %q, ""`, "#/default/"+page))
		p.shows("main", ".")
		p.sees(text)
		if page == "sites/edge/"+host {
			p.sees("Show as table")
		}
		p.does("show all of "+page, lostContent)
	}

	p.does("open the fleets", `location.hash = "#/default/fleets", ""`)
	p.shows("h1", "^Fleets$")
	p.does("notice a hidden cell", `(() => {
		document.querySelector("main td")?.style.setProperty("display", "none");
		return `+lostContent+`.includes("hidden cell: edge") ? "" : "the check finds nothing";
	})()`)
}
