package vfs

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func wantOnlyFile(t *testing.T, path, want string) {
	t.Helper()
	got, err := os.ReadFile(path)
	names, _ := OS{}.List(filepath.Dir(path))
	if err != nil || string(got) != want || len(names) != 1 {
		t.Errorf("content %q, error %v, files %v; want one file with %q", got, err, names, want)
	}
}

func TestReplaceFileOverwritesLeftoverOfCrash(t *testing.T) {
	for _, replace := range []func(string, []byte, os.FileMode) error{ReplaceFile, ReplaceFileUnsynced} {
		path := filepath.Join(t.TempDir(), "state")
		if err := errors.Join(os.WriteFile(path+".tmp", []byte("a longer leftover"), 0o600), replace(path, []byte("new"), 0o600)); err != nil {
			t.Fatal(err)
		}
		wantOnlyFile(t, path, "new")
	}
}

func TestFailedReplaceKeepsOldContent(t *testing.T) {
	path := filepath.Join(t.TempDir(), "state")
	if err := ReplaceFileFrom(path, strings.NewReader("old"), 3); err != nil {
		t.Fatal(err)
	}
	if err := ReplaceFileFrom(path, strings.NewReader("short"), 100); !errors.Is(err, io.EOF) {
		t.Errorf("short stream: got %v, want EOF", err)
	}
	wantOnlyFile(t, path, "old")
}
