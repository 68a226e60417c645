package diagnosis

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
)

func TestReporterLimitsEachCode(t *testing.T) {
	var log strings.Builder
	r := NewReporter(slog.New(slog.NewTextHandler(&log, nil)))
	var list List
	update := func(began, ended int) {
		t.Helper()
		log.Reset()
		list.Sort()
		r.Update(t.Context(), list)
		if text := log.String(); strings.Count(text, "problem began") != began || strings.Count(text, "problem ended") != ended {
			t.Fatalf("want %d beginnings and %d ends:\n%s", began, ended, text)
		}
	}
	list.Add(SiteFailing, Subject{Name: "z"}, "", "")
	list.Add(FeatureNotEnabled, Cluster(), "", "")
	update(1, 0)

	// The outage displaces neither the earlier site nor another code.
	for i := range maxNamed + 4 {
		list.Add(SiteFailing, Subject{Name: fmt.Sprint(i)}, "", "")
	}
	backup := list.Add(BackupTooOld, Cluster(), "", "")
	update(maxNamed, 0)
	if rest := (*r.counts.Load())[series{code: SiteFailing, severity: Critical}]; rest != 5 {
		t.Errorf("%d sites are unnamed, want 5", rest)
	}
	backup.Cause = "another error"
	update(0, 0)
	list = nil
	update(0, maxNamed+1)
}
