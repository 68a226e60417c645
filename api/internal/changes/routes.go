package changes

import (
	"net/http"

	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// Routes returns the routes that create revisions or control their rollouts.
func (s *Service) Routes() []rest.Route {
	return []rest.Route{
		{
			Method: http.MethodPost, Pattern: rest.FleetPath + "/changes", Operation: "changeFleet",
			Precondition: "expect_revision",
			Role:         rest.Operator, Scope: rest.ScopeFleet,
			Query: []string{"create", "probe", "dry_run", "force", "content"}, Handle: s.changeFleet,
		},
		{
			Method: http.MethodPost, Pattern: rest.TenantPath + "/apply", Operation: "applyResources",
			Precondition: "expect_revision",
			Role:         rest.Operator, Scope: rest.ScopeWithin,
			Query: []string{"fleet", "create", "probe", "dry_run", "force", "content"}, Handle: s.applyBundle,
		},
		{
			Method: http.MethodPost, Pattern: rest.TenantPath + "/diff", Operation: "diffResources",
			Role: rest.Viewer, Scope: rest.ScopeWithin,
			Query: []string{"fleet", "create", "force", "content"}, Handle: s.diffBundle,
		},
		{
			Method: http.MethodPost, Pattern: rest.FleetPath + "/rollback", Operation: "rollbackFleet",
			Precondition: "expect_revision",
			Role:         rest.Operator, Scope: rest.ScopeFleet,
			Query: []string{"dry_run", "force", "content"}, Handle: s.rollbackFleet,
		},
		{
			Method: http.MethodPost, Pattern: rest.FleetPath + "/revert", Operation: "revertRevision",
			Precondition: "expect_revision",
			Role:         rest.Operator, Scope: rest.ScopeFleet,
			Query: []string{"probe", "dry_run", "force", "content"}, Handle: s.revertRevision,
		},
		{
			Method: http.MethodPost, Pattern: rest.FleetPath + "/rollout/pause", Operation: "pauseRollout",
			Role: rest.Operator, Scope: rest.ScopeFleet,
			Query: []string{"keep"}, Handle: s.control(fsmpb.ControlRollout_PAUSE),
		},
		{
			Method: http.MethodPost, Pattern: rest.FleetPath + "/rollout/resume", Operation: "resumeRollout",
			Role: rest.Operator, Scope: rest.ScopeFleet, Handle: s.control(fsmpb.ControlRollout_RESUME),
		},
		{
			Method: http.MethodPost, Pattern: rest.FleetPath + "/rollout/promote", Operation: "promoteRollout",
			Role: rest.Operator, Scope: rest.ScopeFleet,
			Query: []string{"expect_revision", "expect_step"}, Handle: s.control(fsmpb.ControlRollout_PROMOTE),
		},
		{
			Method: http.MethodPost, Pattern: rest.FleetPath + "/rollout/abort", Operation: "abortRollout",
			Role: rest.Operator, Scope: rest.ScopeFleet,
			Query: []string{"dry_run", "content", "expect_revision"}, Handle: s.control(fsmpb.ControlRollout_ABORT),
		},
		{
			Method: http.MethodPost, Pattern: rest.FleetPath + "/rollout/retry", Operation: "retryRollout",
			Role: rest.Operator, Scope: rest.ScopeFleet,
			Query: []string{"revision", "expect_revision"}, Handle: s.control(fsmpb.ControlRollout_RETRY),
		},
	}
}
