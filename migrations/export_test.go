package migrations

import (
	"context"
	"io/fs"

	"github.com/jackc/pgx/v5"
)

// ApplyThrough brings a database to a version, as an older program does.
func ApplyThrough(ctx context.Context, conn *pgx.Conn, version int) (int, error) {
	all, err := All()
	if err != nil {
		return 0, err
	}
	return apply(ctx, conn, all[:version])
}

// RestrictFunctionsSQL is the statement that the deployment's files must repeat.
const RestrictFunctionsSQL = restrictFunctionsSQL

// Load returns the migrations in other files than the embedded ones.
func Load(from fs.FS) ([]Migration, error) { return load(from) }
