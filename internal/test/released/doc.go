// Package released records the interfaces of released versions, so that a later version cannot
// break them unnoticed.
//
// The interfaces directory records routes, commands, settings, error codes, metrics, Helm values
// and the JSON tags of the Go client. The tests of each package derive these facts from the code
// and pass them to Check. Each line of a record has the form "SUBJECT: FACT". Records only grow:
//
//   - a recorded fact that is no longer true fails the test;
//   - a requirement on users, "SUBJECT: needs ...", may be dropped, but a recorded subject may
//     not gain one;
//   - `make generate` adds new facts and removes none;
//   - exceptions.txt lists intentional breaks, each with its reason.
//
// releases.txt lists the released commits, oldest first. TestGoAPICompatibility compares the Go API
// with them. TestUpgrade upgrades a running cluster from the last, and `make compat` runs that
// release's tests.
//
// The bootstraps directory has every form that `ecpctl bootstrap` has printed. The data directory
// has data stored by released versions; record.sh creates it. Its empty go.mod keeps that data out
// of the module that users of the Go client download.
package released
