package admin

import (
	"slices"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// ofToken begins the subject of a token that the cluster has made.
const ofToken = "token:"

// byUsage returns the help text of --by.
func byUsage(what string) string {
	return "show only " + what + ` by this user or token; "bob" also matches "` + ofToken + `bob"`
}

// subjects returns the names that --by may mean: records name whoever used one of the cluster's own tokens "token:NAME".
func subjects(by string) []string {
	if by == "" || strings.HasPrefix(by, ofToken) {
		return []string{by}
	}
	return []string{by, ofToken + by}
}

// newest reads the records of some subjects and returns the newest of them all; limit 0 returns all. next is the cursor
// behind them. If several subjects have records, it is empty: no cursor is behind all of those.
func newest[T any](
	subjects []string, limit int, at func(T) time.Time, read func(by string, limit int, cursor string) ([]T, string, error),
) (all []T, next string, err error) {
	all = []T{}
	for _, by := range subjects {
		own, more, err := upTo(limit, func(limit int, cursor string) ([]T, string, error) { return read(by, limit, cursor) })
		switch {
		case err != nil:
			return nil, "", err
		case len(own) == 0:
		case len(all) == 0:
			all, next = own, more
		default:
			all, next = append(all, own...), ""
			// Only merged lists are sorted. The server's order is better, because times can be rewound.
			slices.SortStableFunc(all, func(a, b T) int { return at(b).Compare(at(a)) })
		}
	}
	if limit > 0 && len(all) > limit {
		all = all[:limit]
	}
	return all, next, nil
}

// noteOlder says that a list has left out older entries, which are behind next.
func noteOlder(env *cli.Env, shown int, next string) {
	if next != "" {
		env.Note("showing the newest %s; use --limit 0 to show all", cli.Plural(shown, "entry"))
	}
}

// upTo reads pages until it has as many records as the limit; 0 reads all.
func upTo[T any](limit int, read func(limit int, cursor string) ([]T, string, error)) (all []T, next string, err error) {
	for {
		size := wire.MaxLimit
		if limit > 0 {
			size = limit - len(all)
		}
		page, more, err := read(size, next)
		if err != nil {
			return nil, "", err
		}
		all, next = append(all, page...), more
		if next == "" || limit > 0 && len(all) >= limit {
			return all, next, nil
		}
	}
}
