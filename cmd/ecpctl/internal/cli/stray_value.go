package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// StrayValue finds an argument that was probably meant as the value of the flag before it, as in
// "--wait healthy" or "--compress true". Such flags take a value only after "=". It returns empty
// strings if there is none.
func (env *Env) StrayValue(cmd *cobra.Command, args []string) (flag, word string) {
	for i := 1; i < len(env.args); i++ {
		name, isFlag := strings.CutPrefix(env.args[i-1], "--")
		word := env.args[i]
		if isFlag && slices.Contains(args, word) && slices.Contains(optionalValues(cmd, name), word) {
			return "--" + name, word
		}
	}
	return "", ""
}

// optionalValues returns the words that a flag accepts after "=", if it also works without a value.
func optionalValues(cmd *cobra.Command, name string) []string {
	flag := cmd.Flag(name)
	if flag == nil || flag.NoOptDefVal == "" {
		return nil
	}
	values := []string{"true", "false"}
	if wait, ok := flag.Value.(*Wait); ok {
		values = append(values, wait.goals...)
	}
	return values
}

// ArgumentAfter returns the first argument that directly follows a flag's value and that isStray
// selects, together with that value. It returns empty strings if there is none.
func (env *Env) ArgumentAfter(flag string, args []string, isStray func(value, word string) bool) (value, word string) {
	for i := 1; i < len(env.args); i++ {
		value, isJoined := strings.CutPrefix(env.args[i-1], flag+"=")
		isValue := isJoined || i > 1 && env.args[i-2] == flag
		if word := env.args[i]; isValue && slices.Contains(args, word) && isStray(value, word) {
			return value, word
		}
	}
	return "", ""
}
