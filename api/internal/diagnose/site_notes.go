package diagnose

import (
	"slices"

	"github.com/org/envoy-control-plane/api/internal/sitelist"
	"github.com/org/envoy-control-plane/internal/diagnosis"
)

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
	codes := []diagnosis.Code{diagnosis.BackendUnreachable, diagnosis.SiteDegraded, diagnosis.SiteSlow, diagnosis.TrafficErrors}
	isReplaced := func(p *diagnosis.Problem) bool { return slices.Contains(codes, p.Code) && listed[p.Subject] }
	t.List = append(slices.DeleteFunc(t.List, isReplaced), notes...)
}

func (t *tenantCheckup) describeSiteNote(p sitelist.Problem) (_ diagnosis.Code, next string) {
	switch p.Kind {
	case sitelist.BackendUnreachable:
		return diagnosis.BackendUnreachable, t.ecpctl("sites", "probe", p.Subject, "--fleet", p.Fleet)
	case sitelist.SiteSlow:
		return diagnosis.SiteSlow, t.ecpctl("sites", "probe", p.Subject, "--fleet", p.Fleet)
	case sitelist.SiteDegraded:
		return diagnosis.SiteDegraded, t.ecpctl("sites", p.Subject, "--fleet", p.Fleet)
	case sitelist.BackendErrors:
		return diagnosis.TrafficErrors, t.ecpctl("top", "--fleet", p.Fleet, "--window", "5m")
	}
	return diagnosis.TrafficErrors, t.ecpctl("sites", p.Subject, "--fleet", p.Fleet)
}
