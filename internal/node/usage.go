package node

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/broker/ingest/backlog"
	"github.com/sluice-iot/sluice/internal/lib/footprint"
	"github.com/sluice-iot/sluice/internal/lib/memory"
	"github.com/sluice-iot/sluice/internal/lib/vfs"
)

// diskKinds describes the folders of the data directory. Other files count as "other files".
var diskKinds = map[string]struct{ kind, ending string }{
	"wal":      {"write-ahead log", "once it is flushed and in a snapshot"},
	"store":    {"readings", "by the retention"},
	"shards":   {"snapshots of shards", "with the next snapshot"},
	"meta":     {"snapshots of settings", "with the next snapshot"},
	"audit":    {"audit records in transit", "once the shards have them"},
	"firmware": {"firmware and models", "by deletion"},
	"cache":    {"cache of the tier", "at archive.cache_mib"},
	"tier":     {"work files of the tier", "after the upload"},
	"restore":  {"files of a restore", "with the restore"},
}

// resources returns the totals that are cheap enough for every status request.
func (n *node) resources() *v1.NodeResources {
	out := &v1.NodeResources{}
	out.MemoryBytes, out.MemoryLimit = n.memory.Used()
	if n.stores.files != nil {
		out.StoredBytes = n.stores.files.Usage().Bytes
	}
	if n.sys.disk == nil { // the file system of the host says nothing about a simulated disk
		out.DiskBytes = max(0, backlog.Capacity(n.cfg.Node.Data))
		out.DiskFreeBytes = max(0, backlog.Free(n.cfg.Node.Data))
	}
	return out
}

// measureUsage examines all replicas and files of this node.
func (n *node) measureUsage() (v1.NodeUsage, error) {
	out := v1.NodeUsage{Node: n.identity.Node()}
	out.MemoryBytes, out.MemoryLimit = n.memory.Used()
	var held memory.Usage
	measuredNode{n}.AddUsage(&held)
	attributed := int64(0)
	for _, h := range held.Holdings() {
		attributed += h.Bytes
	}
	held.Add("buffers, caches and requests", int(max(0, out.MemoryBytes-attributed)))
	out.Memory = describeUsage(&held)

	files := diskUsage{}
	err := files.addDirectory(n.cfg.Node.Data)
	if err == nil && n.sys.disk != nil {
		err = files.addSimulated(n.sys.disk, ".")
	}
	if err != nil {
		return out, fmt.Errorf("measure the data directory: %w", err)
	}
	var stored memory.Usage
	for _, folder := range slices.Sorted(maps.Keys(files)) {
		stored.AddHolding(files[folder])
		out.DiskBytes += files[folder].Bytes
	}
	out.Disk = describeUsage(&stored)
	return out, nil
}

func describeUsage(u *memory.Usage) []v1.KindUsage {
	out := []v1.KindUsage{}
	for _, h := range u.Holdings() {
		if h.Bytes == 0 {
			continue
		}
		kind := v1.KindUsage{Kind: h.Kind, Bytes: h.Bytes, Entries: h.Entries, Ends: h.Ending}
		if owner := h.Largest(); owner.Name != "" && h.OwnerType != "" {
			kind.Largest = &v1.OwnerUsage{Type: h.OwnerType, Name: owner.Name, Bytes: owner.Bytes}
		}
		out = append(out, kind)
	}
	return out
}

// diskUsage has a holding for each folder of the data directory.
type diskUsage map[string]*footprint.Holding

// add takes the files in the order of their names, which are relative to the data directory.
func (d diskUsage) add(name string, bytes int64) {
	folder, rest, _ := strings.Cut(name, "/")
	if d[folder] == nil {
		known := diskKinds[folder]
		d[folder] = &footprint.Holding{Kind: cmp.Or(known.kind, "other files"), Ending: known.ending, OwnerType: "file"}
	}
	if folder == "store" || folder == "shards" {
		d[folder].OwnerType = "shard"
		name = shardOfPath(rest)
	} else if folder == "wal" { // all shards share its segments
		name = ""
	}
	d[folder].Add(name, int(bytes))
}

// shardOfPath returns the number in the first folder of a path, or "".
func shardOfPath(name string) string {
	folder, _, nested := strings.Cut(name, "/")
	number, err := strconv.Atoi(folder[strings.LastIndexAny(folder, "-=")+1:])
	if err != nil || !nested {
		return ""
	}
	return strconv.Itoa(number)
}

// addDirectory follows a folder that is a link to another disk, and skips files that disappear meanwhile.
func (d diskUsage) addDirectory(dir string) error {
	root := os.DirFS(dir)
	top, err := fs.ReadDir(root, ".")
	for i := 0; i < len(top) && err == nil; i++ {
		err = fs.WalkDir(root, top[i].Name(), func(name string, entry fs.DirEntry, err error) error {
			var info fs.FileInfo
			if err == nil && !entry.IsDir() {
				if info, err = entry.Info(); err == nil {
					d.add(name, info.Size())
				}
			}
			if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) { // such as lost+found
				return nil
			}
			return err
		})
	}
	return err
}

// addSimulated is addDirectory for the disk of a simulated node.
func (d diskUsage) addSimulated(disk vfs.FS, dir string) error {
	names, _ := disk.List(dir) // it may have been removed
	for _, name := range names {
		if f, err := disk.OpenRead(path.Join(dir, name)); err == nil {
			size, err := f.Size()
			if err := errors.Join(err, f.Close()); err != nil {
				return err
			}
			d.add(path.Join(dir, name), size)
		}
	}
	folders, _ := disk.Dirs(dir)
	for _, name := range folders {
		if err := d.addSimulated(disk, path.Join(dir, name)); err != nil {
			return err
		}
	}
	return nil
}
