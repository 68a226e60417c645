package released_test

import (
	"path/filepath"
	"regexp"
	"strconv"
	"testing"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/migrations"
)

// applied is a row of schema_migrations in a dump.
var applied = regexp.MustCompile(`\((\d+), '(\w+)', '([0-9a-f]{64})'`)

// TestNewest: there is a record of the present feature level and of the newest migration, and no migration that a
// record has was changed since.
func TestNewest(t *testing.T) {
	t.Parallel()
	all, err := migrations.All()
	if err != nil {
		t.Fatal(err)
	}
	level, version := 0, 0
	for _, r := range records(t) {
		level = max(level, r.level)
		rows := applied.FindAllSubmatch(r.read(t, "archive.sql.gz"), -1)
		if len(rows) == 0 {
			t.Errorf("%s: the archive has no migrations", r.dir)
		}
		for _, row := range rows {
			n, err := strconv.Atoi(string(row[1]))
			if err != nil {
				t.Fatal(err)
			}
			version = max(version, n)
			if n > len(all) || all[n-1].Checksum != string(row[3]) {
				t.Errorf("migration %d (%s) is released: it must stay as it was in %s; write a new one", n, row[2], filepath.Base(r.dir))
			}
		}
	}
	if level < fsm.SupportedLevel || version < len(all) {
		t.Errorf("the newest record has feature level %d and migration %d, this version has %d and %d: "+
			"commit, run internal/test/released/record.sh HEAD, and commit what it writes", level, version, fsm.SupportedLevel, len(all))
	}
}
