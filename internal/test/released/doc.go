// Package released records the interfaces of released versions, so that a later version cannot
// break them unnoticed.
//
// The interfaces directory records routes, commands, settings, error codes, metrics, Helm values
// and the Go client. The tests of each package derive these facts from the code and pass them to
// Check. Each line of a record has the form "SUBJECT: FACT":
//
//   - a recorded fact that is no longer true fails the test;
//   - a requirement on users, "SUBJECT: needs ...", may be dropped, but a recorded subject may
//     not gain one;
//   - `make generate` adds new facts and removes none;
//   - a deliberate break edits the record, and adds an upgrade step to the changelog.
//
// releases.txt lists the released commits, oldest first. The tests run the programs of the last one
// only: TestUpgrade upgrades a running cluster from it, and TestReleasedGuides follows its manual.
//
// The bootstraps directory has every form that `ecpctl bootstrap` has printed. The data directory
// has data stored by released versions; record.sh creates it. Its empty go.mod keeps that data out
// of the module that users of the Go client download.
package released
