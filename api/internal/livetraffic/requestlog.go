package livetraffic

import (
	"cmp"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/xdscluster"
	"github.com/org/envoy-control-plane/internal/requestlog"
	"github.com/org/envoy-control-plane/internal/site"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

// loggedRequestCost is the number of stored bytes that need as much memory as an entry of the request
// log, as gathered from a few nodes.
const loggedRequestCost = 512

func (s *Service) listRequests(c *rest.Call, st *fsm.State) (any, error) {
	f, err := rest.FleetOf(c, st)
	if err != nil {
		return nil, err
	}
	seesClients := c.Principal.Has(rest.Operator, f.GetTenant(), f.GetName())
	if c.Query.Get("client") != "" && !seesClients {
		return nil, problem.New(wire.CodeForbidden, "filtering by client needs the role operator for fleet %s", f.GetName())
	}
	p, err := c.Page("requests")
	if err != nil {
		return nil, err
	}
	filter, err := requestFilter(c, p)
	if err != nil {
		return nil, err
	}
	if err := s.node.ConfirmCaller(c, rest.QuorumOptional); err != nil { // the other nodes' entries are current
		return nil, err
	}
	if err := c.Reserve(loggedRequestCost * p.Limit); err != nil {
		return nil, err
	}
	sent := time.Now()
	answers, absent := s.Gather(c.Ctx, &trafficpb.Query{
		Tenant: f.GetTenant(), Fleets: []string{f.GetName()}, Requests: &trafficpb.RequestQuery{Entries: filter},
	})
	out, next := requestlog.Page(filter, answers, absent, sent)
	cursor, err := proto.Marshal(next)
	if err != nil {
		return nil, fmt.Errorf("encode the cursor: %w", err)
	}
	out.Cursor = p.Cursor(string(cursor))
	if !seesClients {
		for i := range out.Items {
			out.Items[i].Client = ""
		}
	}
	if filter.After == nil {
		out.Hint = DescribeRestart(st, f, answers, requestlog.CoveredFrom(filter, &out, sent))
	}
	out.Hint = cmp.Or(requestLogHint(st, f, &out, answers), out.Hint)
	return out, nil
}

// DescribeRestart names the last node that started after from, if the fleet had a proxy before that.
func DescribeRestart(st *fsm.State, f *fsmpb.Fleet, answers []*trafficpb.Answer, from time.Time) string {
	last := &trafficpb.RequestAnswer{Started: from.UnixNano()}
	for _, a := range answers {
		if a.GetRequests().GetStarted() > last.Started {
			last = a.GetRequests()
		}
	}
	if last.Node == "" {
		return ""
	}
	for p := range st.ProxiesOf(f.GetTenant(), f.GetName()) {
		if p.GetFirstSeen() < last.Started {
			return fmt.Sprintf("node %s started at %s, and any requests that it had before are lost",
				last.Node, time.Unix(0, last.Started).UTC().Format(time.RFC3339))
		}
	}
	return ""
}

func requestFilter(c *rest.Call, p rest.Page) (*trafficpb.RequestFilter, error) {
	since, err := c.QueryDuration("since", math.MaxInt64)
	if err != nil || c.Query.Has("since") && since < time.Millisecond {
		return nil, problem.InvalidParameter("since", "must be a positive duration such as 10m, not %q", c.Query.Get("since"))
	}
	out := &trafficpb.RequestFilter{
		Host: site.NormalizeHost(c.Query.Get("host")), PathPrefix: c.Query.Get("path"), RequestId: c.Query.Get("request_id"),
		SinceMs: since.Milliseconds(), Limit: uint32(p.Limit),
	}
	if out.MinStatus, out.EndStatus, err = statusRange(c.Query.Get("status")); err != nil {
		return nil, err
	}
	if out.Clients, err = clientRange(c.Query.Get("client")); err != nil {
		return nil, err
	}
	if c.Query.Get("cursor") != "" {
		out.After = &trafficpb.RequestCursor{}
		if proto.Unmarshal([]byte(p.After), out.After) != nil {
			return nil, problem.New(wire.CodeInvalidCursor, "the cursor is not valid; use the cursor of an earlier response")
		}
	}
	return out, nil
}

// statusRange reads a status such as "404", or a class such as "5xx". The range excludes its end.
func statusRange(text string) (first, end uint32, err error) {
	if text == "" {
		return 0, 0, nil
	}
	digits, class := strings.CutSuffix(strings.ToLower(text), "xx")
	n, err := strconv.ParseUint(digits, 10, 16)
	switch {
	case err == nil && class && n >= 1 && n <= 5:
		return uint32(n) * 100, uint32(n+1) * 100, nil
	case err == nil && !class && (n == 0 || n >= 100 && n <= 999):
		return uint32(n), uint32(n + 1), nil
	}
	return 0, 0, problem.InvalidParameter("status", "must be a status such as 404 or a class such as 5xx, not %q", text)
}

// clientRange turns an IP address or a CIDR range into a range.
func clientRange(text string) (string, error) {
	if ip, err := netip.ParseAddr(text); err == nil {
		return netip.PrefixFrom(ip.Unmap(), ip.Unmap().BitLen()).String(), nil
	}
	if _, err := netip.ParsePrefix(text); err != nil && text != "" {
		return "", problem.InvalidParameter("client", "must be an IP address or a CIDR range, not %q", text)
	}
	return text, nil
}

// requestLogHint explains why a fleet's failed requests may not reach the nodes. It returns "" if they do.
func requestLogHint(st *fsm.State, f *fsmpb.Fleet, log *wire.RequestLog, answers []*trafficpb.Answer) string {
	rev, ok := st.Revision(f.GetTenant(), f.GetName(), f.GetRevision())
	if !ok {
		return "the fleet has no configuration yet"
	}
	_, generated := rev.Resource(fsm.TypeExtension, xdscluster.RequestLog)
	_, raw := rev.Resource(fsm.TypeExtension, xdscluster.RawRequestLog)
	active := slices.ContainsFunc(answers, func(a *trafficpb.Answer) bool {
		return slices.ContainsFunc(a.GetRequests().GetFleets(), (*trafficpb.FleetRequests).GetActive)
	})
	switch {
	case !generated && !raw && rev.HasDocuments():
		return fmt.Sprintf(`the request log is turned off; turn it on with "ecpctl retranslate --fleet %s --enable requests", `+
			`which drains the listeners, and remove any annotation ecp.internal/request-log: "false"`, f.GetName())
	case !generated && !raw:
		return "the request log is turned off; raw listeners need the resources that docs/operate/logs.md describes"
	case log.ConnectedProxies > 0 && log.ReportingProxies == 0:
		return "none of the fleet's proxies may report; raise the nodes' --request-log-proxies"
	case len(log.Missing) > 0:
		return "" // the proxies may be using those nodes
	case log.ConnectedProxies == 0:
		return "no proxy is connected"
	case active, log.Hint != "": // a restart explains the silence too
		return ""
	}
	return "no proxy has reported a request yet; if requests are failing, check that the proxies' bootstrap names " +
		"the xDS cluster " + xdscluster.Name
}
