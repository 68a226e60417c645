// Command stage runs a program, normally record.sh, with the binaries of an earlier commit, a
// Postgres server, an Envoy binary and free ports.
//
//	go run ./internal/test/released/stage COMMIT PROGRAM [ARGUMENT...]
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"

	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

func main() {
	if len(os.Args) < 3 {
		fmt.Fprintln(os.Stderr, "stage: a commit and a program are needed")
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Args[1], os.Args[2:])
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "stage:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, commit string, program []string) (err error) {
	bin, err := local.Released(ctx, commit)
	if err != nil {
		return err
	}
	envoy, err := launch.FindEnvoy()
	if err != nil {
		return err
	}
	ports, err := launch.FreePorts(9)
	if err != nil {
		return err
	}
	postgres, err := launch.StartPostgres(ctx, launch.PostgresOptions{NoSync: true})
	if err != nil {
		return err
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.Background(), testkit.Patience)
		defer cancel()
		err = errors.Join(err, postgres.Stop(ctx))
	}()
	cmd := exec.CommandContext(ctx, program[0], program[1:]...) //nolint:gosec // it is there to run record.sh
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.Env = append(os.Environ(),
		"PATH="+bin+":"+os.Getenv("PATH"), "DATABASE_URL="+postgres.URL, "ENVOY="+envoy,
		"PORTS="+strings.Trim(fmt.Sprint(ports), "[]"))
	return cmd.Run()
}
