package history

import (
	"context"

	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
)

// reporting answers with one of the archive's reports.
func reporting[T any](
	s *Service, kind string, ask func(Archive, context.Context, string, wire.ReportQuery) (*wire.Report[T], error),
) rest.Handler {
	return s.node.Read(func(c *rest.Call, st *fsm.State) (any, error) {
		if _, err := rest.TenantOf(c, st); err != nil {
			return nil, err
		}
		if s.deps.Archive == nil {
			return nil, problem.New(wire.CodeArchiveDisabled, "reports require the archive, but this control plane node has no database")
		}
		p, err := c.Page("report of " + kind)
		if err != nil {
			return nil, err
		}
		q := wire.ReportQuery{
			Fleet: c.Query.Get("fleet"), Kind: c.Query.Get("kind"), By: c.Query.Get("by"),
			Interval: c.Query.Get("interval"), Name: c.Query.Get("name"), Proxy: c.Query.Get("proxy"), Labels: c.Query.Get("labels"),
			Group: c.Query.Get("group"), Cursor: p.After, Limit: p.Limit,
		}
		if q.Since, err = c.QueryTime("since"); err != nil {
			return nil, err
		}
		if q.Until, err = c.QueryTime("until"); err != nil {
			return nil, err
		}
		if err := s.limitReport(c, kind, &q); err != nil {
			return nil, err
		}
		out, err := ask(s.deps.Archive, c.Ctx, c.Param("tenant"), q)
		if err != nil {
			return nil, s.node.ArchiveError(c, err)
		}
		if out.Next != "" {
			out.Next = p.Cursor(out.Next)
		}
		return out, nil
	})
}

// reportMetrics is a report that needs a name.
func (s *Service) reportMetrics(c *rest.Call) (*rest.Response, error) {
	if c.Query.Get("name") == "" {
		return nil, problem.InvalidParameter("name", "a metric name is required")
	}
	return reporting(s, "metrics", Archive.Metrics)(c)
}
