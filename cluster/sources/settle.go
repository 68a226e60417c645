package sources

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/cluster/sources/registry"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// maxBatch and maxBatchBytes limit a command, because other writes wait while it is replicated.
const maxBatch, maxBatchBytes = 500, 128 << 10

// settle judges the registry's latest results and proposes the changes.
func (f *follower) settle(ctx context.Context) (proposed bool, err error) {
	st := f.driver.Cluster.State()
	row, ok := st.Source(f.of.tenant, f.of.name)
	if !ok || row.Index != f.basis.index || st.ReadOnly() != nil {
		return false, nil // the driver ends this follower, or an event wakes it
	}
	if row.Touched != f.touched || f.stored == nil {
		if err := f.reload(st, row); err != nil {
			return false, err
		}
	}
	answers, failure, complete, since := f.take(row)
	for i, a := range answers {
		answers[i] = withholdUnverified(a, f.stored[a.Service])
	}
	now := time.Now()
	services := map[string]*fsmpb.SourceServiceStatus{}
	for _, s := range row.GetStatus().GetServices() {
		if fsm.Follows(f.spec, s.GetName()) != nil {
			services[s.GetName()] = s
		}
	}
	claims, retainable := f.claims(st, now, answers, services)
	verdicts := f.judge.decide(now, f.total, time.Unix(0, row.GetReleasedAt()), claims)
	var found []*fsmpb.FoundEndpoints
	wanted := map[string][]registry.Endpoint{}
	for i, v := range verdicts {
		service := v.claim.service
		if !complete && v.claim.lost() > 0 {
			verdicts[i] = verdict{}
			f.markAgain(claims[i : i+1]) // nothing is removed until every service has a result
			continue
		}
		if services[service] = v.status; v.status == nil {
			delete(services, service)
		}
		if wanted[service] = answers[i].Endpoints; !v.believed {
			wanted[service] = slices.Concat(answers[i].Endpoints, retainable[i])
		}
		if x := f.change(st, v, wanted[service]); x != nil {
			found = append(found, x)
		}
	}
	status := f.newStatus(row.GetStatus(), services, failure, complete, now)
	if proto.Equal(status, row.GetStatus()) {
		status = nil
	}
	if proposed = len(found) > 0 || status != nil; proposed {
		if err := f.propose(ctx, found, status); err != nil {
			f.markAgain(claims)
			return true, err
		}
	}
	f.judge.applied(now, f.total, verdicts)
	f.confirm(found, wanted)
	if len(found) > 0 {
		f.driver.metrics.delay.Observe(time.Since(since).Seconds())
	}
	return proposed, nil
}

// reload reads the source's endpoints from the state, and marks every service for judging.
func (f *follower) reload(st *fsm.State, row *fsmpb.Source) error {
	stored, total := map[string][]registry.Endpoint{}, 0
	for _, s := range f.spec.GetServices() {
		e, _ := st.Endpoints(f.of.tenant, s.GetName())
		all, err := registry.Decode(fsm.Found(e, f.of.name))
		if err != nil {
			return err
		}
		stored[s.GetName()], total = all, total+len(all)
	}
	f.touched, f.stored, f.total = row.GetTouched(), stored, total
	f.mu.Lock()
	defer f.mu.Unlock()
	for service := range f.answers {
		f.mark(service)
	}
	return nil
}

// take returns the results to judge, and why the registry cannot be watched. complete means that
// every service has had a result. Services that retain endpoints are judged along with any change,
// because it may reuse their addresses or end their hold.
func (f *follower) take(row *fsmpb.Source) (answers []registry.Answer, failure string, complete bool, since time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, s := range row.GetStatus().GetServices() {
		retains := s.GetState() != fsmpb.SourceServiceStatus_FOLLOWING && len(f.stored[s.GetName()]) > 0
		if _, answered := f.answers[s.GetName()]; answered && (f.again || retains) {
			f.mark(s.GetName())
		}
	}
	f.again = false
	for service := range f.dirty {
		answers = append(answers, f.answers[service])
	}
	clear(f.dirty)
	slices.SortFunc(answers, func(a, b registry.Answer) int { return strings.Compare(a.Service, b.Service) })
	return answers, f.failure, len(f.answers) == len(f.spec.GetServices()), f.changed
}

func (f *follower) markAgain(claims []claim) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, c := range claims {
		f.mark(c.service)
	}
}

// claims returns, for each result, its claim and the stored endpoints that a hold would retain.
func (f *follower) claims(
	st *fsm.State, now time.Time, answers []registry.Answer, before map[string]*fsmpb.SourceServiceStatus,
) (claims []claim, retainable [][]registry.Endpoint) {
	for _, a := range answers {
		f.arrivals.record(now, a, f.stored[a.Service])
	}
	for _, a := range answers {
		stored := f.stored[a.Service]
		missing, excluded := f.arrivals.missing(now, a, stored)
		e, _ := st.Endpoints(f.of.tenant, a.Service)
		c := claim{
			service: a.Service, had: len(stored) - excluded, excluded: excluded, has: len(a.Endpoints),
			failed: textOf(a.Err), note: noteOf(a), before: before[a.Service],
			others: fsm.CountEndpoints(e.GetBody())+fsm.CountEndpoints(e.GetAside()) > len(stored),
			keep:   keepLast(f.spec, fsm.Follows(f.spec, a.Service)),
		}
		if c.has == 0 && len(stored) == 0 && len(a.Notes) > 0 && c.failed == "" {
			c.failed = "no entry is usable" // probably a wrong definition, which deserves an alert
		}
		claims, retainable = append(claims, c), append(retainable, missing)
	}
	return claims, retainable
}

// change returns the write that gives a service the wanted endpoints, or nil if it has them.
func (f *follower) change(st *fsm.State, v verdict, wanted []registry.Endpoint) *fsmpb.FoundEndpoints {
	c := v.claim
	if c.has == 0 && len(wanted) == len(f.stored[c.service]) {
		return nil
	}
	row, _ := st.Endpoints(f.of.tenant, c.service)
	body := registry.Encode(c.service, f.of.name, wanted)
	if bytes.Equal(body, fsm.Found(row, f.of.name)) {
		return nil
	}
	return &fsmpb.FoundEndpoints{Service: c.service, Body: body, MayEmpty: len(wanted) == 0 && !c.others}
}

// errChanged means that somebody else has changed the source meanwhile.
var errChanged = errors.New("the source was modified concurrently")

// propose writes what was found, in batches. Half of the time is left to the writes of others.
func (f *follower) propose(ctx context.Context, found []*fsmpb.FoundEndpoints, status *fsmpb.SourceStatus) error {
	for first := true; first || len(found) > 0; first = false {
		n, size := 0, 0
		for n < len(found) && n < maxBatch && (n == 0 || size+len(found[n].Body) <= maxBatchBytes) {
			size += len(found[n].Body)
			n++
		}
		report := &fsmpb.ReportSource{Tenant: f.of.tenant, Name: f.of.name, Touched: f.touched, Found: found[:n]}
		if found = found[n:]; len(found) == 0 {
			report.Status = status
		}
		began := time.Now()
		result, err := f.report(ctx, report)
		if err != nil {
			f.stored = nil // some batches may be written
			return f.refused(ctx, err)
		}
		f.touched = result.GetIndex()
		if len(found) > 0 {
			time.Sleep(min(time.Since(began), 50*time.Millisecond))
		}
	}
	return nil
}

func (f *follower) report(ctx context.Context, r *fsmpb.ReportSource) (*fsmpb.Result, error) {
	result, err := f.driver.Cluster.Propose(ctx, &fsmpb.Command{By: fsm.BySources, Op: &fsmpb.Command_ReportSource{ReportSource: r}})
	if err == nil && result.GetUnchanged() {
		err = errChanged
	}
	return result, err
}

// refused says in the state that the tenant has no room for the endpoints.
func (f *follower) refused(ctx context.Context, err error) error {
	if fsm.CodeOf(err) != fsm.CodeQuotaExceeded {
		return err
	}
	row, _ := f.driver.Cluster.State().Source(f.of.tenant, f.of.name)
	status := &fsmpb.SourceStatus{State: fsmpb.SourceStatus_FAILING, Detail: err.Error(), Since: time.Now().UnixNano(), Services: row.GetStatus().GetServices()}
	if row.GetStatus().GetState() == status.State {
		return err
	}
	f.log.Warn("cannot store a source's endpoints: quota exceeded", "error", err)
	_, wrong := f.report(ctx, &fsmpb.ReportSource{Tenant: f.of.tenant, Name: f.of.name, Touched: row.GetTouched(), Status: status})
	return errors.Join(err, wrong)
}

// confirm updates stored after a write. Apply does not empty a service whose other sources lost
// their endpoints at the same moment; such a service is judged again.
func (f *follower) confirm(found []*fsmpb.FoundEndpoints, wanted map[string][]registry.Endpoint) {
	st := f.driver.Cluster.State()
	for _, x := range found {
		if row, _ := st.Endpoints(f.of.tenant, x.Service); !bytes.Equal(fsm.Found(row, f.of.name), x.Body) {
			f.stored = nil
			f.wakeUp()
			return
		}
		f.total += len(wanted[x.Service]) - len(f.stored[x.Service])
		f.stored[x.Service] = wanted[x.Service]
	}
}
