package migrations_test

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/migrations"
)

func withCRLF(sql string) []byte { return []byte(strings.ReplaceAll(sql, "\n", "\r\n")) }

func TestSourceWithCRLFHasTheSameMigrations(t *testing.T) {
	want, err := migrations.All()
	if err != nil {
		t.Fatal(err)
	}
	converted := fstest.MapFS{}
	for _, m := range want {
		converted[fmt.Sprintf("%04d_%s.sql", m.Version, m.Name)] = &fstest.MapFile{Data: withCRLF(m.SQL)}
	}
	if got, err := migrations.Load(converted); err != nil || !slices.Equal(got, want) {
		t.Errorf("the migrations differ: %v", err)
	}
}

func TestApplyAcceptsChecksumsOfCRLF(t *testing.T) {
	conn := connect(t, local.TestDatabase(t))
	all, err := migrations.All()
	if err != nil {
		t.Fatal(err)
	}
	earlier := all[:len(all)-1]
	if _, err := migrations.ApplyThrough(t.Context(), conn, len(earlier)); err != nil {
		t.Fatal(err)
	}
	var want []string
	for _, m := range earlier {
		sum := fmt.Sprintf("%x", sha256.Sum256(withCRLF(m.SQL)))
		want = append(want, sum)
		if _, err := conn.Exec(t.Context(), `UPDATE schema_migrations SET checksum = $1 WHERE version = $2`, sum, m.Version); err != nil {
			t.Fatal(err)
		}
	}
	want = append(want, all[len(earlier)].Checksum)

	if n, err := migrations.Apply(t.Context(), conn); n != 1 || err != nil {
		t.Fatalf("%d applied, %v; want 1", n, err)
	}
	var got []string
	err = conn.QueryRow(t.Context(), `SELECT array_agg(checksum ORDER BY version) FROM schema_migrations`).Scan(&got)
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("the stored checksums are %v, want %v: %v", got, want, err)
	}
}
