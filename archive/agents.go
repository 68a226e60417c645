package archive

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// removalsAfter selects which of the given enrolment IDs a cluster removed after a backup, in any
// epoch. The IDs are random, so a machine that joined again under the same proxy ID does not match.
const removalsAfter = `SELECT tenant, data->>'proxy', data->>'enrolment', coalesce(data->>'message', '')
	FROM ` + afterBackup + `
	AND kind = 'agent_removed' AND data->>'enrolment' IN (SELECT unnest($4::text[]))
	ORDER BY at, seq`

// repeatRemovals removes the agents that the parent cluster removed after the backup.
func (s *session) repeatRemovals(ctx context.Context, tx pgx.Tx, st *fsm.State) error {
	var enrolments []string
	for agent := range st.Access().AllAgents() {
		enrolments = append(enrolments, agent.Enrolment)
	}
	if len(enrolments) == 0 {
		return nil
	}
	id := st.Identity()
	rows, err := tx.Query(ctx, removalsAfter, id.GetParentClusterId(), int64(id.GetParentSeq()), id.GetParentEpoch(), enrolments)
	if err != nil {
		return fmt.Errorf("load the agents removed after the backup: %w", err)
	}
	removals, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) (*fsmpb.RemoveAgent, error) {
		c := &fsmpb.RemoveAgent{}
		return c, row.Scan(&c.Tenant, &c.Id, &c.Enrolment, &c.Message)
	})
	if err != nil {
		return fmt.Errorf("load the agents removed after the backup: %w", err)
	}
	for _, c := range removals {
		err := s.propose(ctx, &fsmpb.Command{By: "archive", Op: &fsmpb.Command_RemoveAgent{RemoveAgent: c}})
		if err != nil && fsm.CodeOf(err) != fsm.CodeAgentNotFound {
			return fmt.Errorf("replay the removal of agent %q: %w", c.Id, err)
		}
	}
	if len(removals) > 0 {
		s.log.Info("archive: removed the agents that the old cluster removed after the backup", "agents", len(removals))
	}
	return nil
}
