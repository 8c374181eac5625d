package tier

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sort"
)

// ErrConflict refuses a change because another node has changed the catalog first.
var ErrConflict = errors.New("the catalog of the tier has changed")

// Catalog lists the objects of one shard, or of a database. The zero value is a tier that has never been used.
type Catalog struct {
	Version uint64 // counts all changes except new tokens
	Progress
	Owner   Owner
	Objects []*Object // ascending and disjoint; gaps have expired
	Garbage []string  // keys of objects that are yet to be removed, sorted
}

// Progress is the extent of a tier.
type Progress struct {
	End      uint64 // the last log index that is covered; with a database, the last object number that was assigned
	Released uint64 // replicas may remove their files up to this index
	Horizon  int64  // with a database, earlier readings may be in the tier; microseconds
}

// Owner identifies the history that may write to a folder.
type Owner struct {
	Folder string
	Tokens []uint64 // that were recently stored in the folder, oldest first
}

// Token returns the latest token, or 0.
func (o *Owner) Token() uint64 {
	if len(o.Tokens) == 0 {
		return 0
	}
	return o.Tokens[len(o.Tokens)-1]
}

// Change is an atomic update: either a new Owner, or all other fields.
type Change struct {
	Base  uint64 // the expected Version or, with Owner, the expected token
	Owner *Owner

	Progress
	Put     []*Object // replace the objects with the same range; those with another key become garbage
	Discard []string  // keys that leave Objects, if they are listed, and become garbage
	Removed []string  // keys that leave Garbage
}

// Enabled reports whether the tier has ever been used.
func (c *Catalog) Enabled() bool { return c.Owner.Folder != "" }

// Change returns an empty change of this catalog.
func (c *Catalog) Change() *Change { return &Change{Base: c.Version, Progress: c.Progress} }

// Apply returns the changed catalog.
func (c *Catalog) Apply(change *Change) (*Catalog, error) {
	next := *c
	if change.Owner != nil {
		if change.Base != c.Owner.Token() {
			return nil, ErrConflict
		}
		if next.Owner = *change.Owner; next.Owner.Folder != c.Owner.Folder {
			next.Version++
		}
		return &next, nil
	}
	if change.Base != c.Version {
		return nil, ErrConflict
	}
	if change.Released < c.Released || change.Released > change.End {
		return nil, fmt.Errorf("invalid progress %+v after %+v", change.Progress, c.Progress)
	}
	next.Version++
	next.Progress = change.Progress
	return &next, next.edit(change)
}

// edit replaces the lists of a copy.
func (c *Catalog) edit(change *Change) error {
	garbage := map[string]bool{}
	for _, key := range slices.Concat(c.Garbage, change.Discard) {
		garbage[key] = true
	}
	c.Objects = slices.Clone(c.Objects)
	if len(change.Discard) > 0 {
		c.Objects = slices.DeleteFunc(c.Objects, func(o *Object) bool { return garbage[o.Key()] })
	}
	for _, o := range change.Put {
		i := c.search(o.From)
		switch {
		case o.From >= o.To || o.To > c.End:
			return fmt.Errorf("object %s has an invalid range", o.Key())
		case i == len(c.Objects) || c.Objects[i].From >= o.To:
			c.Objects = slices.Insert(c.Objects, i, o)
		case c.Objects[i].From == o.From && c.Objects[i].To == o.To:
			garbage[c.Objects[i].Key()] = true
			c.Objects[i] = o
		default:
			return fmt.Errorf("object %s overlaps %s", o.Key(), c.Objects[i].Key())
		}
		delete(garbage, o.Key())
	}
	for _, key := range change.Removed {
		delete(garbage, key)
	}
	c.Garbage = slices.Sorted(maps.Keys(garbage))
	return nil
}

func (c *Catalog) search(index uint64) int {
	return sort.Search(len(c.Objects), func(i int) bool { return c.Objects[i].To > index })
}

// UpTo returns the objects that end no later than an index.
func (c *Catalog) UpTo(index uint64) []*Object { return c.Objects[:c.search(index)] }

// After returns the objects that end after an index.
func (c *Catalog) After(index uint64) []*Object { return c.Objects[c.search(index):] }

// IsBoundary reports whether the catalog reaches an index, and no object spans it.
func (c *Catalog) IsBoundary(index uint64) bool {
	after := c.After(index)
	return index <= c.End && (len(after) == 0 || after[0].From >= index)
}

// FirstUnerased returns the first log entry whose deletion the objects of a shard may lack, or 0 if there are none.
func (c *Catalog) FirstUnerased() (first uint64) {
	for _, o := range c.Objects {
		next := max(o.From, o.Followed) + 1
		first = min(cmp.Or(first, next), next)
	}
	return first
}

// Erased reports whether the objects of a shard have lost the rows that a log entry deleted.
func (c *Catalog) Erased(index uint64) bool { return len(c.Objects) == 0 || index < c.FirstUnerased() }

// Start returns the earliest day of a database's objects, or math.MaxInt64.
func (c *Catalog) Start() int64 {
	start := int64(math.MaxInt64)
	for _, o := range c.Objects {
		start = min(start, o.Day)
	}
	return start
}
