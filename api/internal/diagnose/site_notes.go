package api

import (
	"context"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/api/internal/sitelist"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/diagnosis"
	"github.com/org/envoy-control-plane/internal/peerwait"
	"github.com/org/envoy-control-plane/internal/probe/preflight"
	"github.com/org/envoy-control-plane/internal/traffic"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

// shareProbeTimeout limits the time for which a hung node delays the response after a failed probe.
const shareProbeTimeout = time.Second

// shareProbe tells all nodes, and so the leader, about backends that a probe has found dead or repaired.
func (s *Server) shareProbe(ctx context.Context, tenant, fleet string, probed []preflight.ProbedBackend) {
	now := time.Now()
	news := s.judgements.PutProbed(tenant, fleet, sitelist.EncodeProbed(probed, now), now)
	if len(news) == 0 {
		return
	}
	// The probe may have used up the request's time.
	ctx, cancel := context.WithTimeout(peerwait.Without(context.WithoutCancel(ctx)), shareProbeTimeout)
	defer cancel()
	s.gatherTraffic(ctx, &trafficpb.Query{Tenant: tenant, Fleets: []string{fleet}, Probed: news})
}

// addStreamNotes adds the stream routes with many failures in the window that "ecpctl sites" shows.
func (s *Server) addStreamNotes(ctx context.Context, st *fsm.State, fleets []*fsmpb.Fleet, report *sitelist.Report) {
	for f, routes := range s.judgeStreams(ctx, st, fleets, traffic.MaxWindow) {
		for _, r := range routes {
			cause := r.notableFailures
			if r.Traffic.Health == wire.TrafficFailing {
				cause = r.Traffic.Reason
			}
			if cause != "" {
				report.Notes = append(report.Notes, sitelist.Problem{Kind: sitelist.BackendErrors, Fleet: f.GetName(), Subject: r.Name, Cause: cause})
			}
		}
	}
}

// addSiteNotes leaves each site or stream route with at most one note, and with none beside a failure.
// The report of a probe follows the usual one, and replaces its notes.
func (t *tenantCheckup) addSiteNotes(report sitelist.Report) {
	subjectOf := func(p sitelist.Problem) diagnosis.Subject {
		return diagnosis.Subject{Tenant: t.tenant, Fleet: p.Fleet, Name: p.Subject}
	}
	listed := map[diagnosis.Subject]bool{}
	for _, p := range report.Problems {
		if p.Kind == sitelist.SiteFailing || p.Kind == sitelist.StreamFailing {
			listed[subjectOf(p)] = true
		}
	}
	var notes diagnosis.List
	for _, p := range report.Notes {
		if subject := subjectOf(p); !listed[subject] {
			listed[subject] = true
			code, next := t.describeSiteNote(p)
			notes.Add(code, subject, p.Cause, next)
		}
	}
	if len(listed) == 0 {
		return
	}
	codes := []diagnosis.Code{diagnosis.BackendUnreachable, diagnosis.SiteSlow, diagnosis.TrafficErrors}
	isReplaced := func(p *diagnosis.Problem) bool { return slices.Contains(codes, p.Code) && listed[p.Subject] }
	t.List = append(slices.DeleteFunc(t.List, isReplaced), notes...)
}

func (t *tenantCheckup) describeSiteNote(p sitelist.Problem) (_ diagnosis.Code, next string) {
	switch p.Kind {
	case sitelist.BackendUnreachable:
		return diagnosis.BackendUnreachable, t.ecpctl("sites", "probe", p.Subject, "--fleet", p.Fleet)
	case sitelist.SiteSlow:
		return diagnosis.SiteSlow, t.ecpctl("sites", "probe", p.Subject, "--fleet", p.Fleet)
	case sitelist.BackendErrors:
		return diagnosis.TrafficErrors, t.ecpctl("top", "--fleet", p.Fleet, "--window", "5m")
	}
	return diagnosis.TrafficErrors, t.ecpctl("sites", p.Subject, "--fleet", p.Fleet)
}
