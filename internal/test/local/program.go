package local

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// ProgramOptions describe how to run a server that has no dedicated function in this package.
type ProgramOptions struct {
	Path string
	Args []string
	// Dir is the working directory, and is created if missing. The program's output goes to a file
	// there that is named after the program.
	Dir string
	Env []string
	// Ready reports whether the server is ready. If nil, the server counts as ready immediately.
	Ready func(context.Context) bool
}

// StartProgram starts a server and returns when it is ready. It runs until Stop is called (SIGTERM)
// or the current process exits.
func StartProgram(ctx context.Context, o ProgramOptions) (*launch.Process, error) {
	name := filepath.Base(o.Path)
	if err := os.MkdirAll(o.Dir, 0o755); err != nil {
		return nil, fmt.Errorf("start %s: %w", name, err)
	}
	p, err := launch.Start(launch.Command{
		Path: o.Path, Args: o.Args, Dir: o.Dir, Env: o.Env, Stop: "TERM", Log: filepath.Join(o.Dir, name+".log"),
	})
	if err != nil || o.Ready == nil {
		return p, err
	}
	ctx, cancel := context.WithTimeout(ctx, testkit.Patience)
	defer cancel()
	if err := p.WaitUntil(ctx, o.Ready); err != nil {
		p.Kill()
		return nil, fmt.Errorf("start %s: %w", name, err)
	}
	return p, nil
}

// Answers returns a ProgramOptions.Ready that waits for status 200 from a URL.
func Answers(url string) func(context.Context) bool { return launch.Answers(url) }
