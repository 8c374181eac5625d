package obs

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"io/fs"
	"log/slog"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// synonyms are what somebody might write for a key, in lower case and without separators, id and name.
var synonyms = map[string]string{"thing": KeyDevice, "dev": KeyDevice, "host": KeyNode, "az": KeyZone, "error": "err", "logindex": KeyIndex, "raftindex": KeyIndex}

var decoration = regexp.MustCompile(`[._-]|(?i:[._-]?(id|name)$)|^sluice`)

// meant is the key that a spelling stands for; "" if it is about something else.
func meant(spelling string) string {
	bare := func(s string) string { return strings.ToLower(decoration.ReplaceAllString(s, "")) }
	if i := slices.IndexFunc(Keys, func(key string) bool { return bare(key) == bare(spelling) }); i >= 0 {
		return Keys[i]
	}
	return synonyms[bare(spelling)]
}

// TestOneKeyForOneThing reads every call of a logger and every list of labels in the product. Spans and error reports have
// only Keys, which their own tests show.
func TestOneKeyForOneThing(t *testing.T) {
	for spelling, want := range map[string]string{"device_id": KeyDevice, "shardID": KeyShard, "sluice.node": KeyNode, "traceId": KeyTrace, "shards": ""} {
		if got := meant(spelling); got != want {
			t.Fatalf("%s means %q, want %q", spelling, got, want)
		}
	}
	files, seen := token.NewFileSet(), map[string]bool{}
	err := filepath.WalkDir("../../..", func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() && slices.Contains([]string{"bench", "dev", "e2e", "testing", "node_modules", ".git"}, d.Name()) {
			return filepath.SkipDir
		}
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		file, err := parser.ParseFile(files, path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		ast.Inspect(file, func(n ast.Node) bool {
			where, keys := keysOf(n)
			for _, key := range keys {
				seen[where+" "+key] = true
				if want := meant(key); want != "" && want != key {
					t.Errorf("%s: the %s key %q is %q everywhere else", files.Position(n.Pos()), where, key, want)
				}
				// The logger of a node has these. A second one would hide it in JSON.
				if where == "log" && (key == KeyNode || key == KeyZone) && filepath.Dir(path) != "../../../internal/node" {
					t.Errorf("%s: %q is of the node that speaks: use member or peer for another one", files.Position(n.Pos()), key)
				}
			}
			return true
		})
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"log node", "log zone", "log shard", "log device", "log peer", "label peer", "log route", "label route", "log reason", "label reason"} {
		if !seen[want] {
			t.Errorf("no %s was found: this test no longer sees the keys", want)
		}
	}
}

func TestLinesOfJSONHaveEachKeyOnceAndOurs(t *testing.T) {
	var out strings.Builder
	log := NewLog(&out, JSON, slog.LevelDebug)
	defer log.Close()
	logger := slog.New(log).With("node", "n0", "shard", 7)
	logger.Debug("m", "shard", uint32(7), "node", "n1", "level", 8)
	Hclog(logger, hclog.Warn).Warn("m", "peer", raft.Server{ID: "n1.0a"}, "error", io.EOF, "time", time.Second)
	for _, want := range []string{`"m","node":"n0","shard":7,"other_node":"n1","other_level":8}`, `"m","node":"n0","shard":7,"peer":"n1.0a","err":"EOF","dur":1000000000}`} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("no line ends with %s:\n%s", want, &out)
		}
	}
}

// keysOf are the keys that a call gives to a logger, or as labels to a metric.
func keysOf(n ast.Node) (where string, keys []string) {
	call, ok := n.(*ast.CallExpr)
	if !ok {
		return "", nil
	}
	fun, ok := call.Fun.(*ast.SelectorExpr)
	if !ok {
		return "", nil
	}
	add := func(e ast.Expr) {
		if lit, ok := e.(*ast.BasicLit); ok {
			key, _ := strconv.Unquote(lit.Value)
			keys = append(keys, key)
		}
	}
	if name := fun.Sel.Name; strings.HasSuffix(name, "Vec") || name == "NewDesc" {
		for _, arg := range call.Args {
			if list, ok := arg.(*ast.CompositeLit); ok {
				for _, e := range list.Elts {
					add(e)
				}
			}
		}
		return "label", keys
	}
	if first, ok := map[string]int{"With": 0, "Debug": 1, "Info": 1, "Warn": 1, "Error": 1, "Log": 3}[fun.Sel.Name]; ok {
		for i := first; i+1 < len(call.Args); i += 2 {
			add(call.Args[i])
		}
	}
	return "log", keys
}
