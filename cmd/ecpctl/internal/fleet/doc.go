// Package fleet implements the commands for tenants, fleets and their revisions: tenants, fleets,
// documents, resources, revisions, import, rollout, rollback and retranslate.
package fleet
