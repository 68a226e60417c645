// Package releases names the earlier releases whose programs the long tests run. "make test-tools"
// builds them in advance, because a build would starve the tests beside it.
package releases

// The commits of the releases. Add each new one to [Pinned].
const (
	// Oldest is the oldest release whose nodes today's ecpctl must be able to back up and upgrade.
	Oldest = "bc64406a914d4c80c061c47946403f009590c93a"
	// Baseline follows Oldest. Its ecpctl and nodes must work together with today's.
	Baseline = "60ef390810b7fe043d34b7796066ff5d85819608"
	// BeforeDocuments does not know Gateway API documents.
	BeforeDocuments = "a874b7c27d7b955cf8d6625818409517594b8cde"
	// BeforeSites is at feature level 13. Its ecpctl plans the changes of expose itself, and its
	// controller ignores policies.
	BeforeSites = "2b546ee073f8fca016d4e2b1be581bf67795b354"
)

// Pinned returns the commits above. The tests also run the last one in internal/test/released/releases.txt.
func Pinned() []string {
	return []string{Oldest, Baseline, BeforeDocuments, BeforeSites}
}

// Programs returns the programs of a release that the tests run, as arguments of local.ReleasedPrograms.
// It returns nil if they run all.
func Programs(commit string) []string {
	switch commit {
	case Oldest, Baseline, BeforeSites:
		return nil
	case BeforeDocuments:
		return []string{"ecpctl"}
	default:
		return []string{"envoy-control-plane", "ecpctl"}
	}
}
