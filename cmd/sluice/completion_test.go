package main

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

func TestBashCompletion(t *testing.T) {
	script, _, _ := sluice(t, "", "completion", "bash")
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := exec.LookPath("bash"); err != nil {
		testenv.Missing(t, "bash is not installed")
	}
	// The words are split as bash splits them. The real compopt works only in an interactive shell.
	script += `compopt() { echo "$@"; }; COMP_WORDS=(sluice "$@"); COMP_CWORD=$#; _sluice "$0"; echo "${COMPREPLY[@]}"`
	for words, want := range map[string]string{
		"dev": "dev device", "device attributes ": "get set", "help firmware ro": "rollout", "query d --se": "--sensor",
		"query d --order ": "asc desc", "query d --format =": "table json csv", "query d --format = c": "csv",
		"probe --api http : //host : 1 s": "started serving", "import ": "-o default", "node --config ": "-o default",
	} {
		cmd := exec.CommandContext(t.Context(), "bash", append([]string{"-c", script, self}, strings.Split(words, " ")...)...)
		cmd.Env = append(os.Environ(), asSluice+"=1")
		if got, err := cmd.CombinedOutput(); err != nil || strings.TrimSpace(string(got)) != want {
			t.Errorf("%q: got %q, %v; want %q", words, got, err, want)
		}
	}
}
