package vfs

import (
	"maps"
	"math/rand/v2"
	"slices"
)

// inode is a file or a directory of a Mem: as it is, and as a power loss leaves it.
type inode struct {
	data  []byte
	disk  []byte
	dirty map[int64]struct{} // sectors of data that differ from disk or may

	names   map[string]*inode // of a directory; nil for a file
	durable map[string]*inode
}

func newDir(names map[string]*inode) *inode { return &inode{names: names, durable: maps.Clone(names)} }

func newFile(data []byte) *inode {
	return &inode{data: data, disk: slices.Clone(data), dirty: map[int64]struct{}{}}
}

// afterCrash copies what is durable, and what rng adds to it; lucky are names of
// directories that are durable by chance.
func (n *inode) afterCrash(rng *rand.Rand, lucky map[*inode]map[string]*inode) *inode {
	if n.names != nil {
		names := n.durable
		if more := lucky[n]; more != nil {
			names = more
		}
		kept := map[string]*inode{}
		for _, name := range slices.Sorted(maps.Keys(names)) { // rng is asked in the same order each time
			kept[name] = names[name].afterCrash(rng, lucky)
		}
		return newDir(kept)
	}
	disk := slices.Clone(n.disk)
	if rng != nil {
		for _, s := range slices.Sorted(maps.Keys(n.dirty)) {
			if rng.IntN(2) == 0 {
				disk = n.flush(disk, s)
			}
		}
	}
	return newFile(disk)
}

func (n *inode) clone() *inode {
	if n.names == nil {
		return newFile(slices.Clone(n.data))
	}
	names := map[string]*inode{}
	for name, ino := range n.names {
		names[name] = ino.clone()
	}
	return newDir(names)
}

// flush copies one sector of the current content to disk.
func (n *inode) flush(disk []byte, sector int64) []byte {
	from := sector * SectorBytes
	to := min(from+SectorBytes, int64(len(n.data)))
	if to > int64(len(disk)) {
		disk = append(disk, make([]byte, to-int64(len(disk)))...)
	}
	copy(disk[from:to], n.data[from:to])
	return disk
}
