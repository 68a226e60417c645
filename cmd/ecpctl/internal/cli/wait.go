package cli

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
)

// Wait is the value of --wait[=TIME].
type Wait struct {
	On bool
	// Off means that the flag declines to wait. Without the flag, neither On nor Off is set.
	Off bool
	// Goal is the word that was given in place of a time, if any.
	Goal string
	// Limit is the timeout, or 0 for none.
	Limit time.Duration

	goals []string
	// boolean marks a flag that was released as a boolean, and so also accepts spellings such as 1 and f.
	boolean bool
	// bare is the value of the flag without one.
	bare string
}

// AddTimed adds a --wait that always has a timeout, which is fallback if the flag has no value.
func (w *Wait) AddTimed(cmd *cobra.Command, until, fallback string) {
	usage := "wait until " + until + "; without a value, the timeout is " + fallback + "; 0s does not wait"
	w.add(cmd, usage, fallback)
}

// AddBoolean adds a --wait that has no timeout unless its value is one.
func (w *Wait) AddBoolean(cmd *cobra.Command, until string) {
	w.boolean = true
	w.add(cmd, "wait until "+until+"; use --wait=TIME to set a timeout", "true")
}

func (w *Wait) add(cmd *cobra.Command, usage, bare string) {
	w.bare = bare
	cmd.Flags().VarPF(w, "wait", "", usage).NoOptDefVal = bare
}

// AddWithGoals adds a --wait that takes either a timeout or a goal, by default the first.
func (w *Wait) AddWithGoals(cmd *cobra.Command, usage string, goals ...string) {
	w.goals = goals
	w.add(cmd, usage, goals[0])
	CompleteFlag(cmd, "wait", func(PartialLine) []string { return goals })
}

// Set implements pflag.Value.
func (w *Wait) Set(text string) error {
	switch on, err := strconv.ParseBool(text); {
	case err == nil && w.boolean, text == "false":
		w.On, w.Goal, w.Limit = on, "", 0
		w.Off = !w.On
		return nil
	case text == "true":
		text = w.bare
	}
	if slices.Contains(w.goals, text) {
		w.On, w.Goal, w.Limit = true, text, 0
		w.Off = false
		return nil
	}
	limit, err := ParseDuration(text)
	switch {
	case err != nil && w.goals != nil:
		return fmt.Errorf(`must be "%s" or a duration such as 30s`, strings.Join(w.goals, `", "`))
	case err != nil:
		return errors.New("must be a duration such as 30s")
	case limit < 0:
		return errors.New("must not be negative")
	}
	w.On, w.Goal, w.Limit = limit > 0, "", limit
	w.Off = !w.On
	return nil
}

func (w *Wait) String() string {
	if w.boolean {
		return strconv.FormatBool(w.On)
	}
	if w.goals != nil {
		return w.Goal
	}
	return w.Limit.String()
}

// Type implements pflag.Value.
func (w *Wait) Type() string {
	if w.boolean {
		return "bool"
	}
	if w.goals != nil {
		return "time"
	}
	return "duration"
}
