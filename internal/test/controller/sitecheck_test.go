//go:build full

package controller

import (
	"fmt"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

func (s *scenario) annotateSiteCheck(value, want string) {
	s.Helper()
	s.patch("Gateway/edge", "", "metadata: {annotations: {ecp.internal/site-check: "+value+"}}")
	s.await("the site check", want, func() string { return s.state().Settings.SiteCheck })
}

func TestBrokenSiteIsHeldWithoutASearch(t *testing.T) {
	t.Parallel()
	s := newScenario(t, sharedNodes)
	s.metricsInterval = time.Second
	s.apply("Service/empty", "spec: {ports: [{name: http, port: 80}]}")
	s.route("other", to("a"))
	s.run()
	for _, step := range [][2]string{{"null", "report"}, {"'off'", "off"}, {"typo", "report"}, {"rollback", "rollback"}} {
		s.annotateSiteCheck(step[0], step[1])
	}
	s.wantEvent("edge", "InvalidAnnotation")
	s.setStrategy("1h")
	go func() {
		for ; t.Context().Err() == nil; time.Sleep(50 * time.Millisecond) {
			request(s.port, "steady")
			request(s.port, "other")
		}
	}()
	testkit.Until(s, "a baseline", func() bool {
		site, err := s.api.Site(t.Context(), s.fleet, "steady.test", 0)
		return err == nil && site.Traffic.Requests >= 100
	})

	before := s.state().Revision
	s.stop()
	s.route("steady", to("empty"))
	s.route("innocent", to("b"))
	s.start()
	s.wantEvent("edge", "SiteBroken")
	s.wantHeld("HTTPRoute/$NS/steady")
	s.wantResponse("steady", "a")
	s.await("the number of rollouts", "2", func() string { return fmt.Sprint(len(s.rollouts(before))) })
	s.wantResponse("innocent", "b")
	if all := s.rollouts(before); all[0].State == wire.RolloutDegraded || all[1].Cause != wire.CauseTraffic {
		t.Errorf("want one failure, got %+v", all)
	}
	s.wantHoldsToSurviveRestart()

	s.annotateSiteCheck("null", "report")
	s.route("other", to("empty"))
	s.wantEvent("edge", "SiteSuspect")
	s.wantHeld("HTTPRoute/$NS/steady")
}
