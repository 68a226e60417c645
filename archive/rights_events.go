package archive

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// permissionKinds are the kinds of events whose effect on permissions a restored cluster replays. It
// also replays agentRemoved, but only for the agents that it has. timeRewound is only noted.
var permissionKinds = []string{
	bindingPut, "binding_deleted", "token_revoked", "certificate_revoked", tokenPut, fleetDeleted, tenantDeleted, timeRewound,
}

const (
	agentRemoved  = "agent_removed"
	bindingPut    = "binding_put"
	tokenPut      = "token_put"
	fleetDeleted  = "fleet_deleted"
	tenantDeleted = "tenant_deleted"
	timeRewound   = "time_rewound"
)

const (
	// replayAuthor is the author of replayed changes. Unlike those of a user with that name, they have
	// no request ID.
	replayAuthor = "archive"
	// replayAddress is their client address, which stands for the leader itself. The audit log and its
	// indexes have only the events with an address.
	replayAddress = "127.0.0.1"
)

// selectAccessEvents selects the events after $3 that have the kinds $4, or may have removed an agent
// with one of the enrolment IDs $5. A quarantined event is in either table, or in both. The times of
// the events do not order them, because the log time can be rewound.
const selectAccessEvents = `
WITH stored AS NOT MATERIALIZED (
    SELECT seq, at, tenant, fleet, kind, by = 'archive' AND coalesce(request_id, '') = '' AS replayed,
        data, NULL::bytea AS content
    FROM fleet_events WHERE cluster = $1 AND epoch = $2 AND seq > $3)
SELECT DISTINCT ON (seq) * FROM (
    SELECT * FROM stored WHERE kind = ANY($4::text[])
  UNION ALL
    SELECT * FROM stored WHERE cardinality($5::text[]) > 0 AND kind = 'agent_removed'
    AND (data->>'enrolment' IN (SELECT unnest($5::text[]))) IS NOT FALSE
  UNION ALL
    SELECT seq, at, tenant, '', kind, false, NULL, content FROM archive_quarantine
    WHERE cluster = $1 AND epoch = $2 AND seq > $3 AND (kind = ANY($4::text[]) OR kind = 'agent_removed')
) events ORDER BY seq, content IS NULL`

// accessEvent is a stored permission change or agent removal.
type accessEvent struct {
	Seq    uint64
	At     time.Time
	Tenant string
	// Fleet is empty if Content is set.
	Fleet string
	Kind  string
	// Replayed is true if the event resulted from the replay of another one.
	Replayed bool
	// Either Data is from fleet_events, or Content is from the quarantine.
	Data    json.RawMessage
	Content []byte
}

// accessEvents returns the tail's permission changes, and at least the removals of the given agents.
func (t epochTail) accessEvents(ctx context.Context, q querier, enrolments []string) ([]accessEvent, error) {
	rows, err := q.Query(ctx, selectAccessEvents, t.clusterID, t.epoch, int64(t.after), permissionKinds, enrolments)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, pgx.RowToStructByPos[accessEvent])
}

// originalData returns the event's JSON from any of the forms that storeAlone writes.
func (e accessEvent) originalData() ([]byte, error) {
	if e.Content != nil {
		ev := &fsmpb.Event{}
		if err := proto.Unmarshal(e.Content, ev); err != nil {
			return nil, err
		}
		return fsm.EventData(ev)
	}
	var stored struct {
		Text        string
		Quarantined *quarantineNote
	}
	err := json.Unmarshal(e.Data, &stored)
	switch {
	case err != nil:
		return nil, err
	case stored.Text != "":
		return []byte(stored.Text), nil
	case stored.Quarantined == nil:
		return e.Data, nil
	case stored.Quarantined.Data == nil:
		return nil, fmt.Errorf("event %d was deleted from archive_quarantine", e.Seq)
	}
	return stored.Quarantined.Data, nil
}

// isExpiry reports whether the event removed an ephemeral agent because its proxy stayed away.
func (e accessEvent) isExpiry() bool {
	var data struct{ Cause string }
	return json.Unmarshal(e.Data, &data) == nil && data.Cause == "expired"
}

// endsGrants reports whether the event can end tokens or bindings as a side effect, without events of
// their own. Only that effect is replayed: a deleted fleet or tenant is part of the restored
// configuration, and the archive lacks the hash of a replacement token.
func (e accessEvent) endsGrants() bool {
	return e.Kind == tokenPut || e.Kind == fleetDeleted || e.Kind == tenantDeleted
}

// endedGrants selects either one token, or all tokens and bindings of a tenant or fleet.
type endedGrants struct{ token, tenant, fleet string }

func (g endedGrants) covers(grant *fsmpb.Grant) bool {
	sameTenant := g.tenant != "" && g.tenant == grant.GetTenant()
	return sameTenant && (g.fleet == "" || g.fleet == grant.GetFleet())
}

func (e accessEvent) endedGrants() (endedGrants, error) {
	if e.Content != nil {
		ev := &fsmpb.Event{}
		err := proto.Unmarshal(e.Content, ev)
		return endedGrants{token: ev.GetTokenPut().GetName(), tenant: ev.Tenant, fleet: ev.Fleet}, err
	}
	if e.Kind != tokenPut {
		return endedGrants{tenant: e.Tenant, fleet: e.Fleet}, nil
	}
	original, err := e.originalData()
	if err != nil {
		return endedGrants{}, err
	}
	var data struct{ Name string }
	err = json.Unmarshal(original, &data)
	return endedGrants{token: data.Name}, err
}

// command returns the command that caused the event.
func (e accessEvent) command() (*fsmpb.Command, error) {
	var data struct {
		Name, Subject, Group, Email, Fingerprint, Message string
		Proxy, Enrolment                                  string
		Signed                                            bool
		NotAfter                                          *time.Time `json:"not_after"`
		Grant                                             struct{ Role, Tenant, Fleet string }
	}
	original, err := e.originalData()
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(original, &data); err != nil {
		return nil, err
	}
	c := &fsmpb.Command{}
	switch {
	case e.Kind == bindingPut:
		role := fsmpb.Grant_Role(fsmpb.Grant_Role_value[strings.ToUpper(data.Grant.Role)])
		c.Op = &fsmpb.Command_PutBinding{PutBinding: &fsmpb.PutBinding{
			Name: data.Name, Subject: data.Subject, Group: data.Group, Email: data.Email,
			Grant: &fsmpb.Grant{Role: role, Tenant: data.Grant.Tenant, Fleet: data.Grant.Fleet},
		}}
	case e.Kind == agentRemoved:
		// Enrolment IDs are random, so a machine that joined again under the same proxy ID stays.
		c.Op = &fsmpb.Command_RemoveAgent{RemoveAgent: &fsmpb.RemoveAgent{
			Tenant: e.Tenant, Id: data.Proxy, Enrolment: data.Enrolment, Message: data.Message,
		}}
	case e.Kind == "binding_deleted":
		c.Op = &fsmpb.Command_DeleteBinding{DeleteBinding: &fsmpb.DeleteBinding{Name: data.Name}}
	case e.Kind == "token_revoked" && !data.Signed:
		c.Op = &fsmpb.Command_RevokeToken{RevokeToken: &fsmpb.RevokeToken{Name: data.Name}}
	default: // the event of a signed token has its name, that of a certificate the fingerprint
		revoke := &fsmpb.RevokeCertificate{Fingerprint: cmp.Or(data.Fingerprint, data.Name), Message: data.Message, Token: data.Signed}
		if data.NotAfter != nil {
			revoke.NotAfter = data.NotAfter.UnixNano()
		}
		c.Op = &fsmpb.Command_RevokeCertificate{RevokeCertificate: revoke}
	}
	return c, nil
}
