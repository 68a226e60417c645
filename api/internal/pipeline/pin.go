package pipeline

import (
	"google.golang.org/protobuf/proto"

)

// pinRollback makes a rollback apply only to the revision that is reviewed, or it could remove a login
// that another job adds in the meantime. It reports false if there is no need.
func (p *pipeline) pinRollback() bool {
	if p.Restores == 0 || p.intent.Force {
		return false
	}
	fleet, _ := p.before.Fleet(p.c.Param("tenant"), p.c.Param("fleet"))
	pinned := proto.CloneOf(p.Command)
	switch rollback, archived := pinned.GetRollbackFleet(), pinned.GetChangeFleet(); {
	case rollback != nil && rollback.ExpectRevision == nil:
		rollback.ExpectRevision = new(fleet.GetRevision())
	case archived != nil && archived.ExpectRevision == nil:
		archived.ExpectRevision = new(fleet.GetRevision())
	default:
		return false
	}
	p.complete = pinned
	return true
}
