package layers

import (
	"io/fs"
	"os"
	"strings"
	"testing"
)

func TestTestsStartClustersInOneWay(t *testing.T) {
	call := "devcluster." + "Start("
	err := fs.WalkDir(os.DirFS(root), ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && (entry.Name() == "testdata" || name == ".git" || name == "bin" || name == "data"):
			return fs.SkipDir
		case !strings.HasSuffix(name, "_test.go"):
			return nil
		}
		text, err := os.ReadFile(root + name)
		if strings.Contains(string(text), call) {
			t.Errorf("%s starts a cluster by itself: use package testcluster", name)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
