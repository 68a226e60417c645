package migrations

import (
	"context"
	"regexp"

	"github.com/jackc/pgx/v5"

	"github.com/org/envoy-control-plane/internal/ddl"
)

var createIndex = regexp.MustCompile(`(?ms)^CREATE INDEX (\w+) ON (\w+)\s*(.*?);\s*?$`)

// split separates the indexes on existing tables from a migration's SQL.
func (m Migration) split(ctx context.Context, conn *pgx.Conn) (sql string, indexes []ddl.Index, err error) {
	sql = createIndex.ReplaceAllStringFunc(m.SQL, func(statement string) string {
		match := createIndex.FindStringSubmatch(statement)
		ix := ddl.Index{Name: match[1], Table: match[2], Definition: match[3]}
		var exists bool
		if err == nil {
			err = conn.QueryRow(ctx, "SELECT to_regclass($1::text) IS NOT NULL", ix.Table).Scan(&exists)
		}
		if !exists {
			return statement
		}
		indexes = append(indexes, ix)
		return ""
	})
	return sql, indexes, err
}
