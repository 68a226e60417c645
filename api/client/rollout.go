package client

import (
	"context"
	"iter"
	"net/http"
	"strconv"

	"github.com/org/envoy-control-plane/api/wire"
)

// GetRollout returns a fleet's current or most recent rollout.
func (c *Client) GetRollout(ctx context.Context, fleet string) (*wire.Rollout, error) {
	return fetch[wire.Rollout](ctx, c, c.ofTenant("fleets", fleet, "rollout"), nil)
}

// GetRolloutOf returns the rollout of a revision, or the error no_rollout if it has none or that is no
// longer kept.
func (c *Client) GetRolloutOf(ctx context.Context, fleet string, revision uint64) (*wire.Rollout, error) {
	return fetch[wire.Rollout](ctx, c, c.ofTenant("fleets", fleet, "rollout"), queryOf("revision", strconv.FormatUint(revision, 10)))
}

// Rollouts lists a fleet's rollouts, newest first.
func (c *Client) Rollouts(ctx context.Context, fleet string) iter.Seq2[wire.Rollout, error] {
	return pages[wire.Rollout](ctx, c, c.ofTenant("fleets", fleet, "rollouts"), nil, rowsPerPage)
}

// PauseRollout pauses a rollout, so that no more proxies receive the change.
func (c *Client) PauseRollout(ctx context.Context, fleet string) (*wire.Changed, error) {
	return c.control(ctx, fleet, "pause", nil)
}

// KeepRolloutPaused is like [Client.PauseRollout], but the pause passes on to newer revisions.
func (c *Client) KeepRolloutPaused(ctx context.Context, fleet string) (*wire.Changed, error) {
	return send[wire.Changed](ctx, c, http.MethodPost, c.ofTenant("fleets", fleet, "rollout", "pause"), queryOf("keep", "true"), nil)
}

// ResumeRollout resumes a paused rollout.
func (c *Client) ResumeRollout(ctx context.Context, fleet string) (*wire.Changed, error) {
	return c.control(ctx, fleet, "resume", nil)
}

// PromoteRollout advances a rollout to its next step, or to all proxies if full is true, ignoring
// the checks.
func (c *Client) PromoteRollout(ctx context.Context, fleet string, full bool) (*wire.Changed, error) {
	return c.control(ctx, fleet, "promote", wire.Promotion{Full: full})
}

// AbortRollout rolls back by creating a new revision with the proxies' previous configuration.
func (c *Client) AbortRollout(ctx context.Context, fleet string) (*wire.Changed, error) {
	return c.control(ctx, fleet, "abort", nil)
}

// PreviewAbort returns what [Client.AbortRollout] would change, with the old and new resources.
func (c *Client) PreviewAbort(ctx context.Context, fleet string) (*wire.Changed, error) {
	query := ChangeOptions{DryRun: true, Content: true}.query()
	return send[wire.Changed](ctx, c, http.MethodPost, c.ofTenant("fleets", fleet, "rollout", "abort"), query, nil)
}

// RetryRollout retries a change that a proxy rejected, or resumes a paused rollout.
func (c *Client) RetryRollout(ctx context.Context, fleet string) (*wire.Changed, error) {
	return c.control(ctx, fleet, "retry", nil)
}

// RetryRevision is like [Client.RetryRollout], but fails with revision_conflict if the retry would apply to
// another revision.
func (c *Client) RetryRevision(ctx context.Context, fleet string, revision uint64) (*wire.Changed, error) {
	query := queryOf("revision", strconv.FormatUint(revision, 10))
	return send[wire.Changed](ctx, c, http.MethodPost, c.ofTenant("fleets", fleet, "rollout", "retry"), query, nil)
}

func (c *Client) control(ctx context.Context, fleet, action string, in any) (*wire.Changed, error) {
	return send[wire.Changed](ctx, c, http.MethodPost, c.ofTenant("fleets", fleet, "rollout", action), nil, in)
}
