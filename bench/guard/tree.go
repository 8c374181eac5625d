package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// errAbsent says that a tree does not have a benchmark.
var errAbsent = errors.New("no such benchmark")

// tree is the source of one revision.
type tree struct {
	name string
	dir  string // of the source
	tmp  string // for test binaries, and for the files that they make
}

// unpack writes the files of a revision to a new directory. Unlike a worktree, that leaves nothing in the repository,
// however the guard ends.
func unpack(ctx context.Context, repository, revision, dir string) error {
	commit, err := output(ctx, repository, "git", "rev-parse", "--verify", "--quiet", "--end-of-options", revision+"^{commit}")
	if err != nil {
		return fmt.Errorf("unknown revision %q (a shallow clone needs git fetch --unshallow): %w", revision, err)
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	archive := dir + ".tar"
	if _, err := output(ctx, repository, "git", "archive", "--output", archive, strings.TrimSpace(commit)); err != nil {
		return err
	}
	_, err = output(ctx, dir, "tar", "-xf", archive)
	return err
}

func output(ctx context.Context, dir, name string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, name, args...)
	var stderr bytes.Buffer
	cmd.Dir, cmd.Stderr = dir, &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s %s: %w", name, args[0], withOutput(err, stderr.Bytes()))
	}
	return string(out), nil
}

func withOutput(err error, out []byte) error {
	if out = bytes.TrimSpace(out); len(out) == 0 {
		return err
	}
	return fmt.Errorf("%w\n%s", err, out)
}

// adopt copies the benchmark files that the tree lacks from another one, unless it is too old to compile them.
func (t *tree) adopt(ctx context.Context, from *tree, stages []stage) error {
	for _, s := range stages {
		target := filepath.Join(t.dir, s.pkg, s.file)
		if s.file == "" || exists(target) || !exists(filepath.Dir(target)) {
			continue
		}
		source, err := os.ReadFile(filepath.Join(from.dir, s.pkg, s.file))
		if err != nil {
			return err
		}
		if err := os.WriteFile(target, source, 0o600); err != nil {
			return err
		}
		if _, err := output(ctx, t.dir, "go", "test", "-c", "-vet=off", "-o", os.DevNull, "./"+s.pkg); err == nil {
			continue
		}
		if err := os.Remove(target); err != nil { // the stage is then reported as absent from this tree
			return err
		}
	}
	return nil
}

func exists(name string) bool {
	_, err := os.Stat(name)
	return err == nil
}

// prepare builds the benchmark of a stage and tries it.
func (t *tree) prepare(ctx context.Context, s stage) (*benchmark, error) {
	pkg, err := t.locate(s)
	if err != nil {
		return nil, err
	}
	b := &benchmark{stage: s, tree: t.name, dir: filepath.Join(t.dir, pkg), tmp: t.tmp, binary: filepath.Join(t.tmp, pkg, "bench.test")}
	if _, err := os.Stat(b.binary); err != nil { // stages share packages
		if err := os.MkdirAll(filepath.Dir(b.binary), 0o700); err != nil {
			return nil, err
		}
		if _, err := output(ctx, t.dir, "go", "test", "-c", "-vet=off", "-o", b.binary, "./"+pkg); err != nil {
			return nil, err
		}
	}
	_, _, err = b.run(ctx, setupOps)
	return b, err
}

// locate finds the package of a stage's benchmark. If it is not where the stage says, it has moved: to a package of the
// same name, or to the only one that has such a benchmark.
func (t *tree) locate(s stage) (string, error) {
	function, _, _ := strings.Cut(s.benchmark, "/")
	declaration := []byte("\nfunc Benchmark" + function + "(")
	source := os.DirFS(t.dir)
	var packages []string
	err := fs.WalkDir(source, ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && name != "." && (d.Name() == "testdata" || d.Name()[0] == '.'):
			return fs.SkipDir
		case !strings.HasSuffix(name, "_test.go"):
			return nil
		}
		text, err := fs.ReadFile(source, name)
		if bytes.Contains(text, declaration) && !slices.Contains(packages, path.Dir(name)) {
			packages = append(packages, path.Dir(name))
		}
		return err
	})
	if err != nil {
		return "", err
	}
	if slices.Contains(packages, s.pkg) {
		return s.pkg, nil
	}
	if i := slices.IndexFunc(packages, func(p string) bool { return path.Base(p) == path.Base(s.pkg) }); i >= 0 {
		return packages[i], nil
	}
	if len(packages) == 1 {
		return packages[0], nil
	}
	return "", fmt.Errorf("%w: Benchmark%s in %s", errAbsent, function, s.pkg)
}
