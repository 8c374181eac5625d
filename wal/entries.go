package wal

import (
	"fmt"
	"maps"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/sluice-iot/sluice/internal/lib/vfs"
)

// ReadEntries returns the entries of one group of a closed log, in order. It reads the whole log and changes no file.
func ReadEntries(dir string, group uint32, keys ...Key) ([]*raft.Log, error) {
	d, lock, err := find(vfs.OS{}, dir)
	if err != nil {
		return nil, err
	}
	defer func() { _ = lock.Close() }()
	byIndex := map[uint64]*raft.Log{}
	p := &replay{fs: vfs.OS{}, dir: d, readOnly: true, strict: true, keys: keys}
	p.visit = func(_ *segment, _ int64, r *record) error {
		if r.group != group || r.typ != typeEntry && r.typ != typeRelocated {
			return nil
		}
		entry := new(raft.Log)
		err := readEntry(r, entry)
		entry.Data = slices.Clone(entry.Data) // the scan reuses its buffer
		entry.Extensions = slices.Clone(entry.Extensions)
		byIndex[r.index] = entry
		return err
	}
	defer p.close()
	if err := p.load(); err != nil {
		return nil, fmt.Errorf("read log %s: %w", d, err)
	}
	g := p.groups[group]
	var entries []*raft.Log
	for _, index := range slices.Sorted(maps.Keys(byIndex)) {
		if g != nil && g.state.first <= index && index <= g.state.last {
			entries = append(entries, byIndex[index])
		}
	}
	return entries, nil
}
