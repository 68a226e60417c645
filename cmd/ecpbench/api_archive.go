package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
)

const (
	// maxPageRatio is the target for a page of history or audit, relative to the smallest archive.
	maxPageRatio = 2.0
	// minEvents is the smallest archive in which every query has results.
	minEvents = 2000
	// queryBudget ends the repetitions of a slow query early.
	queryBudget = 10 * time.Second
)

// archiveQuery is a timed request. Its path is relative to the tenant.
type archiveQuery struct{ name, path string }

// archiveQueries returns the requests for an archive that was seeded up to end.
func archiveQueries(end time.Time) []archiveQuery {
	midMonth := end.AddDate(0, -6, 14).Format(time.RFC3339)
	var all []archiveQuery
	for _, list := range []string{"history", "audit"} {
		all = append(all,
			archiveQuery{list, "/" + list},
			archiveQuery{list + " of a rare fleet", "/" + list + "?fleet=rare"},
			archiveQuery{list + " by a rare author", "/" + list + "?by=rare"},
			archiveQuery{list + " until a past day", "/" + list + "?until=" + midMonth})
	}
	all = append(all, archiveQuery{"history of a rare kind", "/history?kind=fleet_put"})
	for _, report := range []string{"changes", "convergence", "rejections", "proxies", "availability"} {
		all = append(all, archiveQuery{"report of " + report, "/reports/" + report + "?until=" + end.Format(time.RFC3339)})
	}
	return all
}

// measureArchives times the queries for each number of --events, and adds the results to all.
func (o *apiOptions) measureArchives(ctx context.Context, run *clusterRun, kind string, all *scaleSample) error {
	now := time.Now().UTC()
	end := time.Date(now.Year(), now.Month(), 1, 0, 0, 0, 0, time.UTC)
	smallest := map[string]float64{}
	for size, events := range slices.Sorted(slices.Values(o.events)) {
		timings, err := o.measureArchive(ctx, run, kind, events, end)
		if err != nil {
			return fmt.Errorf("%d events: %w", events, err)
		}
		for i, q := range archiveQueries(end) {
			name := fmt.Sprintf("%d events, %s", events, q.name)
			p50 := quantile(timings[i].ms, 0.5)
			all.Figures = append(all.Figures,
				figure{Name: name + ", p50", Unit: "ms", Value: p50},
				figure{Name: name + ", max", Unit: "ms", Value: quantile(timings[i].ms, 1)})
			if size == 0 {
				smallest[q.name] = p50
			}
			ratio := p50 / smallest[q.name]
			switch {
			case kind == release: // a baseline has no targets
			case timings[i].err != nil:
				all.violations = append(all.violations, violation{violatedAvailability, fmt.Sprintf("%s: %v", name, timings[i].err)})
			case ratio > maxPageRatio && !strings.HasPrefix(q.path, "/reports/"):
				all.violations = append(all.violations, violation{violatedReads, fmt.Sprintf(
					"%s: %.2f times the smallest archive; the target is %.1f", name, ratio, maxPageRatio)})
			}
		}
	}
	return nil
}

// queryTiming has the sorted latencies of a query, up to its first failure.
type queryTiming struct {
	ms  []float64
	err error
}

// measureArchive starts a node without proxies, seeds its archive, and times each of archiveQueries.
func (o *apiOptions) measureArchive(
	ctx context.Context, run *clusterRun, kind string, events int, end time.Time,
) (timings []queryTiming, err error) {
	c := &scaleCluster{kind: kind, members: 1, load: o.load}
	defer func() { err = errors.Join(err, c.stop(ctx)) }()
	if err := c.start(ctx, run, 0); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, o.limit)
	defer cancel()
	began := time.Now()
	if err := seedArchive(ctx, c.postgres.URL, events, end); err != nil {
		return nil, fmt.Errorf("seed the archive: %w", err)
	}
	run.app.note("%d events, seeding: %s", events, seconds(time.Since(began)))
	web := &http.Client{Transport: &http.Transport{}}
	defer web.CloseIdleConnections()
	for _, q := range archiveQueries(end) {
		t := timeQuery(ctx, web, c.nodes.URLs()[0]+tenantPath+q.path)
		if t.err != nil {
			run.app.note("%d events, %s: %v", events, q.name, t.err)
		}
		timings = append(timings, t)
	}
	return timings, ctx.Err()
}

func timeQuery(ctx context.Context, web *http.Client, url string) (t queryTiming) {
	deadline := time.Now().Add(queryBudget)
	for range readSamples {
		began := time.Now()
		t.err = getArchivePage(ctx, web, url)
		t.ms = append(t.ms, micros(time.Since(began))/1000)
		if t.err != nil || time.Now().After(deadline) {
			break
		}
	}
	slices.Sort(t.ms)
	return t
}

// getArchivePage fails for an empty page or one from the node's memory, whose speed means nothing.
func getArchivePage(ctx context.Context, web *http.Client, url string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return err
	}
	resp, err := web.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	var page struct {
		Items          []json.RawMessage
		Source, Detail string
	}
	if err := json.NewDecoder(resp.Body).Decode(&page); err != nil {
		return err
	}
	if len(page.Items) == 0 || page.Source == wire.SourceMemory {
		return fmt.Errorf("no items from the archive: %s %s", resp.Status, page.Detail)
	}
	return nil
}
