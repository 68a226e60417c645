package fsm

import "github.com/org/envoy-control-plane/fsm/fsmpb"

// emitProgress reports that a certificate was issued, or has a new problem. issued may be nil.
func (t *transition) emitProgress(old, row *fsmpb.ManagedCertificate, issued *fsmpb.PutSecret) {
	if issued != nil && t.level >= LevelSiteVersions {
		data := &fsmpb.CertificateIssued{Name: row.Name, Names: row.GetSpec().GetNames()}
		if chain := issued.GetInfo().GetCertificates(); len(chain) > 0 {
			data.NotAfter = chain[0].GetNotAfter()
		}
		for _, fleet := range t.notifiedFleets(row) {
			t.emit(&fsmpb.Event{Tenant: row.Tenant, Fleet: fleet, Data: &fsmpb.Event_CertificateIssued{CertificateIssued: data}})
		}
	}
	if detail := row.GetProgress().GetDetail(); detail != "" && detail != old.GetProgress().GetDetail() {
		data := &fsmpb.CertificateFailed{Name: row.Name, Detail: detail}
		if t.level >= LevelSiteVersions {
			data.Reason = row.Progress.Reason
		}
		for _, fleet := range t.notifiedFleets(row) {
			t.emit(&fsmpb.Event{Tenant: row.Tenant, Fleet: fleet, Data: &fsmpb.Event_CertificateFailed{CertificateFailed: data}})
		}
	}
}

// notifiedFleets returns the fleets that get a certificate's events, or only "" for one event without
// a fleet. An event has a single fleet, which the streams and the archive's indexes filter by.
//
// The certificates of sites are restricted to their fleets, so they need no search for their users.
func (t *transition) notifiedFleets(c *fsmpb.ManagedCertificate) []string {
	if t.level < LevelSiteVersions {
		return []string{""}
	}
	fleets := t.CertificateFleets(c.Tenant, c.Name)
	if len(fleets) == 0 {
		fleets = t.FleetsUsing(c.Tenant, fsmpb.Reference_SECRET, []string{c.Name})[c.Name]
	}
	if len(fleets) == 0 {
		return []string{""}
	}
	return fleets
}
