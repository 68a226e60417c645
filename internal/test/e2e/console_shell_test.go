//go:build full

package e2e

import (
	"context"
	"fmt"
	"testing"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
)

// follow focuses a link and activates it, as a keyboard does.
func (b *browser) follow(within, text string) {
	b.t.Helper()
	b.does("focus "+text, fmt.Sprintf(`(() => {
		const found = [...document.querySelectorAll(%q)].find((e) => e.innerText.trim() === %q);
		found?.focus();
		return found === document.activeElement ? "" : "not in " + document.body.innerText;
	})()`, within+" a", text))
	b.keys(kb.Enter)
}

func (b *browser) hasTitle(title string) {
	b.t.Helper()
	b.does("have the title "+title, fmt.Sprintf(`document.title === %q ? "" : document.title`, title+" · envoy-control-plane"))
}

// showsLinks waits until the links of the sidebar are visible, or hidden.
func (b *browser) showsLinks(visible bool) {
	b.t.Helper()
	b.does("show or hide the links", fmt.Sprintf(`[...document.querySelectorAll(".sidebar nav a")]
		.filter((a) => a.checkVisibility() !== %t).map((a) => a.textContent).join()`, visible))
}

// searchFor opens the search with a modifier and K, and types a text.
func (b *browser) searchFor(modifier kb.Modifier, text string) {
	b.t.Helper()
	b.does("offer the search", `document.querySelector(".search-button") && !document.querySelector("dialog") ? "" : "not yet"`)
	for _, event := range kb.Encode('k') {
		if event.Type == kb.KeyChar {
			continue
		}
		event.Modifiers = int64(modifier)
		event.Text = ""
		if _, err := chromedp.Call(b.ctx, input.DispatchKeyEvent, *event); err != nil {
			b.t.Fatal(err)
		}
	}
	b.paste("[role=combobox]:focus", text)
}

func TestConsoleNavigation(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, "")
	c.ecpctl(0, "", "expose", "shop.example.com", "10.1.2.3:3000", "--no-tls", "--fleet", "edge")
	b := openConsole(t, c.nodes[0].URL())
	b.hasTitle("Overview")

	t.Log("The first page leaves the focus alone, so that Tab reaches the skip link.")
	b.keys(kb.Tab)
	b.focusIsOn("^Skip to content$")

	t.Log("Each page has its own title, is marked in the sidebar, and gets the focus.")
	pages := []string{"Sites", "Requests", "Services", "Sources", "Fleets", "Proxies", "Machines", "Cluster", "Certificates", "Secrets", "Events"}
	for _, page := range pages {
		b.follow(".sidebar", page)
		b.hasTitle(page)
		b.shows(".sidebar [aria-current=page]", "^"+page+"$")
		b.does("finish loading", `document.querySelector(".loading, main > h1:only-child") ? "not yet" : ""`)
		b.shows("h1:focus", "^"+page+"$")
	}

	t.Log("A fleet replaces its heading when its data arrives. Its tabs keep the focus.")
	b.follow(".sidebar", "Fleets")
	b.follow("main", "edge")
	b.hasTitle("Overview · edge")
	b.sees("Edit configuration")
	b.shows("h1:focus", "^edge$")
	for _, tab := range []string{"Routes", "Documents", "Configuration", "History", "Traffic", "Machines"} {
		b.follow(".tabs", tab)
		b.hasTitle(tab + " · edge")
		b.shows(".tabs a:focus", "^"+tab+"$")
	}

	t.Log("A link that changes only a parameter does not lose the focus either.")
	b.does("filter the proxies", `location.hash = "#/default/proxies?zone=eu", ""`)
	b.does("focus the filter", `document.querySelector(".chip")?.focus(), document.querySelector(".chip:focus") ? "" : "not yet"`)
	b.keys(kb.Enter)
	b.does("keep the focus", `!document.querySelector(".chip") && document.querySelector("main :focus") ? "" : "lost"`)

	t.Log("An address opens its page.")
	b.does("open the address", `location.hash = "#/default/machines", ""`)
	b.shows(".sidebar [aria-current=page]", "^Machines$")
	b.sees("No machine has joined yet")

	t.Log("On a phone, the sidebar is one button.")
	b.resize(320)
	b.showsLinks(false)
	b.press("Menu")
	b.showsLinks(true)
	b.losesNothingSideways()
	b.accessible()
	b.keys(kb.Escape)
	b.showsLinks(false)
	b.focusIsOn("^Menu$")
	for range 2 { // the second time, it is the present page
		b.press("Menu")
		b.follow(".sidebar", "Sites")
		b.showsLinks(false)
		b.shows("h1:focus", "^Sites$")
	}

	t.Log("A navigation closes the menu even before the browser has painted it.")
	b.does("open the menu and navigate", `{
		document.querySelector(".menu-button").click();
		queueMicrotask(() => { // after the menu's render
			history.pushState(null, "", "#/default/fleets");
			dispatchEvent(new HashChangeEvent("hashchange"));
		});
	} ""`)
	b.hasTitle("Fleets")
	b.showsLinks(false)
}

func TestConsoleSearch(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, "")
	c.ecpctl(0, "", "expose", "shop.example.com", "10.1.2.3:3000", "--no-tls", "--fleet", "edge")
	c.ecpctl(0, `{"@type": type.googleapis.com/envoy.config.cluster.v3.Cluster, name: web}`, "apply", "-f", "-", "--fleet", "shop")
	for i := range 7 {
		c.ecpctl(0, "", "endpoints", "put", fmt.Sprint("cart-", i), "10.0.0.1:80")
	}
	c.ecpctl(0, "", "endpoints", "put", "odd/"+markup, "10.0.0.1:80")
	c.startEnvoy(bootstrap.Options{Proxy: "paris-1", Fleet: "shop"})
	b := openConsole(t, c.nodes[0].URL()+"/#/default/proxies")
	b.sees("paris-1")

	t.Log("Enter opens the first result, even if it has not arrived yet.")
	for _, step := range []struct{ text, title string }{
		{"SHOP.example", "shop.example.com"},
		{"shop", "Overview · shop"}, // the whole name of a fleet, and a part of a site's
		{"10.1.2.3", "shop.example.com"},
		{"paris", "paris-1 · Proxies"},
		{"odd/", "odd/" + markup + " · Services"},
		{"certif", "Certificates"},
	} {
		b.searchFor(kb.ModifierCtrl, step.text)
		b.keys(kb.Enter)
		b.hasTitle(step.title)
		b.shows("h1:focus", ".")
	}

	t.Log("A list gives a few rows, and a link to the rest.")
	b.searchFor(kb.ModifierMeta, "cart")
	b.shows("[role=listbox]", `^Services (cart-\d 1 endpoint ){5}Show all matches$`)
	b.accessible()
	b.picture("console-search")
	b.keys(kb.ArrowDown)
	b.shows("[role=option][aria-selected=true]", "^cart-1 ")
	b.keys(kb.ArrowUp, kb.ArrowUp, kb.Enter)
	b.hasTitle("Services")
	b.sees("cart-6")
	b.lacks("odd/")

	for i := range 6 {
		c.ecpctl(0, "", "expose", fmt.Sprintf("app-%d.example.com", i), "10.9.9.9:80", "--no-tls", "--fleet", "edge")
	}
	b.searchFor(kb.ModifierCtrl, "10.9.9.9")
	b.shows("dialog [role=status]", "^More than 5 results")
	b.press("Show all matches")
	b.shows(".filters", "6 sites")
	b.picture("console-sites-of-backend")
	b.press("Show all sites")
	b.shows(".filters", "7 sites")

	t.Log("A list that fails is named, and hides no other results. Escape returns the focus.")
	b.does("break the list of services", `{
		const real = window.fetch;
		window.fetch = (url, init) => url.includes("endpoints?search=") ? Promise.resolve(Response.json({}, {status: 400})) : real(url, init);
		document.querySelector(".search-button").focus();
	} ""`)
	b.press("Search")
	b.paste("[role=combobox]", "10.1.2")
	b.shows("dialog", `Backends 10.1.2.3:3000 backend of shop.example.com, fleet edge 1 result. .* not be searched: Services.$`)
	b.paste("[role=combobox]", "nothing like it")
	b.shows("dialog [role=status]", "^No results")
	b.resize(320)
	b.losesNothingSideways()
	b.accessible()
	b.resize(1440)
	b.keys(kb.Escape)
	b.focusIsOn("^Search$")
}

// TestConsoleFieldContrast: WCAG asks for 3:1 between a field's border and its surroundings, which axe does not check.
func TestConsoleFieldContrast(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, "")
	b := openConsole(t, c.nodes[0].URL()+"/#/default/new-site")
	b.sees("Hostname")
	for _, scheme := range []string{"light", "dark"} {
		b.does("have enough contrast in the theme "+scheme, fmt.Sprintf(`(() => {
			document.documentElement.style.colorScheme = %q;
			const linear = (v) => v <= 0.04045 ? v / 12.92 : ((v + 0.055) / 1.055) ** 2.4;
			const luminance = (color) => {
				const [r, g, b] = color.match(/[\d.]+/g).map((v) => linear(v / 255));
				return 0.2126 * r + 0.7152 * g + 0.0722 * b + 0.05;
			};
			const backgrounds = ["html", ".card"].map((s) => luminance(getComputedStyle(document.querySelector(s)).backgroundColor));
			return [...document.querySelectorAll("input:not([type=checkbox], [type=file]), select, textarea")].filter((field) => {
				const border = luminance(getComputedStyle(field).borderTopColor);
				return backgrounds.some((other) => Math.max(border / other, other / border) < 3);
			}).map((field) => field.outerHTML).join();
		})()`, scheme))
	}
}

func TestConsoleTimesNameTheirZone(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, "")
	put(t, c.urls[0]+"/api/v1/tenants/default/fleets/edge", "{}")
	b := openConsole(t, "about:blank")
	err := chromedp.Do(b.ctx, chromedp.Func(func(ctx context.Context, target *chromedp.Target) error {
		_, err := cdp.Call(ctx, target, emulation.SetTimezoneOverride, emulation.SetTimezoneOverrideParams{TimezoneID: "Asia/Tokyo"})
		return err
	}), chromedp.Navigate(c.nodes[0].URL()+"/#/default/events"))
	if err != nil {
		t.Fatal(err)
	}
	b.does("name the zone", `(() => {
		const title = document.querySelector(".events time")?.title ?? "no event";
		return /\d:\d\d.*(GMT\+9|UTC\+9|JST)/.test(title) ? "" : title;
	})()`)
}
