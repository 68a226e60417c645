package site

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
	"github.com/org/envoy-control-plane/internal/site"
)

// maxExposeAttempts is how often expose plans its change for older nodes if others keep changing the
// fleet.
const maxExposeAttempts = 20

// changeOnOlderNodes does what newer nodes do for a PATCH or DELETE. If someone else changes the
// fleet in between, for example by creating the same Gateway, it starts again.
func (e *exposure) changeOnOlderNodes(ctx context.Context) error {
	if e.f.namesAccessLog {
		return cli.NeedsUpgrade(errors.New("the nodes do not support --access-log"))
	}
	if form := e.newerForm(); form != "" {
		return cli.NeedsUpgrade(fmt.Errorf("the nodes do not support %s", form))
	}
	if e.Patch != nil && e.Patch.ProxyHeaders != "" {
		return cli.NeedsUpgrade(errors.New("the nodes do not support --proxy-headers"))
	}
	if site.NeedsPolicies(e.Patch) {
		return cli.NeedsUpgrade(errors.New("the nodes do not support policies or https:// targets, nor paths and redirects"))
	}
	certificate, err := tenant{e.c}.Certificate(ctx, e.Host)
	if err != nil {
		return err
	}
	e.Managed = certificate != nil
	e.Level = policyapi.LevelSiteOptions - 1 // so that a new site gets no default that these nodes lack
	for attempt := 1; ; attempt++ {
		stored, revision, err := readDocuments(ctx, e.c, e.Fleet)
		if err != nil {
			return err
		}
		p, err := e.Plan(stored)
		if err != nil {
			return err
		}
		err = e.attempt(ctx, p, revision)
		if err == nil {
			p.Describe()
			return nil
		}
		if attempt == maxExposeAttempts || e.f.Expect != nil || !e.lostRace(ctx, err, revision) {
			if problem, ok := errors.AsType[*client.Error](err); ok {
				problem.Errors = p.LocateErrors(problem.Errors)
			}
			return err
		}
		time.Sleep(rand.N(time.Duration(attempt) * 10 * time.Millisecond))
	}
}

// newerForm names a value of the change that older nodes take for invalid, or returns "".
func (e *exposure) newerForm() string {
	isRemoval := func(item string) bool { return strings.HasPrefix(item, site.RemoveItem) }
	switch {
	case isPortSite(e.Host):
		return "sites without a hostname"
	case e.Patch != nil && slices.ContainsFunc(e.Patch.Allow, isRemoval):
		return "--without allow=CIDR"
	}
	return ""
}

// isRefusedByOlderNodes reports whether err is a validation error from nodes that have no sets of sites.
// Those came in the same version as the values that newerForm names.
func (e *exposure) isRefusedByOlderNodes(ctx context.Context, err error) bool {
	if code := client.CodeOf(err); code != wire.CodeInvalid && code != wire.CodeInvalidName {
		return false
	}
	_, err = e.c.ExportSites(ctx, e.Fleet)
	return client.CodeOf(err) == wire.CodeUnknownPath
}

// readDocuments returns a fleet's current documents by ID, and their revision. A missing fleet has
// none.
func readDocuments(ctx context.Context, c *client.Client, name string) (map[string][]byte, uint64, error) {
	fleet, err := c.GetFleet(ctx, name)
	if err != nil || fleet.Revision == 0 {
		return nil, 0, unless(wire.CodeFleetNotFound, err)
	}
	stored := map[string][]byte{}
	for raw, err := range c.Documents(ctx, name, fleet.Revision) {
		if err != nil {
			return nil, 0, err
		}
		var d struct {
			Kind     string
			Metadata struct{ Namespace, Name string }
		}
		if err := json.Unmarshal(raw, &d); err != nil {
			return nil, 0, fmt.Errorf("decode a document of fleet %s: %w", name, err)
		}
		stored[wire.DocumentID(d.Kind, d.Metadata.Namespace, d.Metadata.Name)] = raw
	}
	return stored, fleet.Revision, nil
}

// lostRace reports whether a change may have been refused because of a newer revision.
func (e *exposure) lostRace(ctx context.Context, err error, revision uint64) bool {
	if client.CodeOf(err) != wire.CodeInvalidDocument {
		return client.CodeOf(err) == wire.CodeRevisionConflict
	}
	fleet, err := e.c.GetFleet(ctx, e.Fleet)
	return err == nil && fleet.Revision != revision
}

// attempt writes a plan that was made for a revision, and the certificate that it needs.
func (e *exposure) attempt(ctx context.Context, p *site.Plan, revision uint64) error {
	if err := p.CheckReferences(ctx, tenant{e.c}); err != nil || p.IsEmpty() {
		return err
	}
	set := wire.ChangeSet{
		Message: cmp.Or(e.f.Message, e.Summary()), ExpectRevision: e.f.Expect, Strategy: e.f.StrategyOverride(),
		Documents: p.Objects(), DeleteDocuments: p.Delete,
	}
	if set.ExpectRevision == nil && p.Exclusive {
		set.ExpectRevision = &revision
	}
	// Removing the last site empties the fleet, as requested.
	o := client.ChangeOptions{Force: e.Force || e.Patch == nil, Create: true}
	if e.DryRun || p.OrdersCertificate() || p.MayTakeOver() {
		if err := e.preview(ctx, p, set, o); err != nil {
			return err
		}
	}
	if p.OrdersCertificate() {
		if err := p.OrderCertificate(ctx, tenant{e.c}); err != nil {
			return err
		}
	}
	if e.DryRun {
		return nil
	}
	done, err := e.c.Apply(ctx, e.Fleet, wire.Bundle{ChangeSet: set}, o)
	if err == nil {
		e.Result.FleetCreated, e.Result.Change = done.FleetCreated, done.Change
	}
	return err
}

// preview returns the error that writing a plan would return. In a dry run, it records the outcome.
func (e *exposure) preview(ctx context.Context, p *site.Plan, set wire.ChangeSet, o client.ChangeOptions) error {
	if p.OrdersCertificate() {
		set.With = &wire.LiveNames{Secrets: []string{e.Host}}
	}
	o.DryRun, o.Content = true, e.DryRun
	tried, err := e.c.Apply(ctx, e.Fleet, wire.Bundle{ChangeSet: set}, o)
	if err != nil {
		return err
	}
	findings := slices.Concat(tried.Change.Warnings, tried.Change.Notices)
	if e.DryRun {
		e.Result.FleetCreated, e.Result.Change = tried.FleetCreated, tried.Change
	} else if i := slices.IndexFunc(findings, func(f wire.FieldError) bool { return f.Code == wire.CodeNotFinalized }); i >= 0 {
		return cli.Refusal(findings[i].Detail, "")
	}
	return p.CheckTakeover(findings)
}
