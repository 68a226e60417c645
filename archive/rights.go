package archive

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// afterBackup selects the events that cluster $1 had after a backup at event $2 of epoch $3. A later
// epoch that left its parent before that event, as after a reverted disk, has reused the numbers.
const afterBackup = `archive_epochs e JOIN fleet_events USING (cluster, epoch)
	LEFT JOIN LATERAL (SELECT created_at FROM archive_epochs WHERE cluster = $1 AND epoch = $3) backup ON true
	WHERE cluster = $1 AND seq > CASE WHEN e.created_at > backup.created_at THEN least($2, e.parent_seq) ELSE $2 END`

// rightsAfter selects what happened to rights in a cluster after a backup, also after restores in place: these
// give nobody a right back either. Events of earlier epochs were lost before the backup, so they grant nothing.
// The times of the events do not order them, because the log time can be rewound.
const rightsAfter = `SELECT kind, data FROM ` + afterBackup + `
	AND tenant = '' AND kind IN ('binding_put', 'binding_deleted', 'token_revoked', 'certificate_revoked')
	AND (kind = 'binding_put' AND e.created_at < backup.created_at) IS NOT TRUE
	ORDER BY e.created_at, seq`

// repeatRights replays, in a new cluster that was restored from a backup, the permission changes and
// agent removals that its parent made after the backup. It runs before the epoch's rows are stored,
// so that the next leader tries again after a failure.
func (s *session) repeatRights(ctx context.Context, tx pgx.Tx, st *fsm.State) error {
	id := st.Identity()
	if id.GetParentClusterId() == "" || id.GetParentClusterId() == s.clusterID {
		return nil
	}
	rows, err := tx.Query(ctx, rightsAfter, id.GetParentClusterId(), int64(id.GetParentSeq()), id.GetParentEpoch())
	if err != nil {
		return fmt.Errorf("load the permission changes made after the backup: %w", err)
	}
	events, err := pgx.CollectRows(rows, pgx.RowToStructByPos[rightsEvent])
	if err != nil {
		return fmt.Errorf("load the permission changes made after the backup: %w", err)
	}
	for _, e := range events {
		c, err := e.command()
		if err == nil && fsm.RequiredLevel(c) > st.FeatureLevel() && c.GetPutBinding() != nil {
			// The backup's level cannot store this binding, but the one that it replaced must still end.
			name := c.GetPutBinding().GetName()
			s.log.Warn("archive: a role binding made after the backup needs a higher feature level; finalize the upgrade and create it again", "binding", name)
			c.Op = &fsmpb.Command_DeleteBinding{DeleteBinding: &fsmpb.DeleteBinding{Name: name}}
		}
		if err == nil {
			err = s.propose(ctx, c)
		}
		if refused := (*fsm.Error)(nil); errors.As(err, &refused) {
			s.log.Debug("archive: skipped a permission change that could not be replayed on the restored state", "kind", e.Kind, "data", string(e.Data), "error", err)
		} else if err != nil {
			return fmt.Errorf("replay %s: %w", e.Kind, err)
		}
	}
	if len(events) > 0 {
		s.log.Info("archive: replayed the permission changes that the old cluster made after the backup", "changes", len(events))
	}
	return s.repeatRemovals(ctx, tx, st)
}

type rightsEvent struct {
	Kind string
	Data json.RawMessage
}

// command returns what has led to the event.
func (e rightsEvent) command() (*fsmpb.Command, error) {
	var data struct {
		Name, Subject, Group, Email, Fingerprint, Message string
		Signed                                            bool
		NotAfter                                          *time.Time `json:"not_after"`
		Grant                                             struct{ Role, Tenant, Fleet string }
	}
	if err := json.Unmarshal(e.Data, &data); err != nil {
		return nil, err
	}
	c := &fsmpb.Command{By: "archive"}
	switch {
	case e.Kind == "binding_put":
		role := fsmpb.Grant_Role(fsmpb.Grant_Role_value[strings.ToUpper(data.Grant.Role)])
		c.Op = &fsmpb.Command_PutBinding{PutBinding: &fsmpb.PutBinding{
			Name: data.Name, Subject: data.Subject, Group: data.Group, Email: data.Email,
			Grant: &fsmpb.Grant{Role: role, Tenant: data.Grant.Tenant, Fleet: data.Grant.Fleet},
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
