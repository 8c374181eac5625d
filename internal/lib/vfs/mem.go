package vfs

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"sync"
	"syscall"
)

// SectorBytes is what a disk writes atomically: a power loss leaves each sector
// of an unsynced write either old or new.
const SectorBytes = 512

// OpKind names an operation that Mem can observe and fail.
type OpKind uint8

// The operations.
const (
	OpCreate OpKind = iota
	OpWrite
	OpSync
	OpRename
	OpRemove
	OpSyncDir
	OpRead
)

func (k OpKind) String() string {
	return [...]string{"create", "write", "sync", "rename", "remove", "syncdir", "read"}[k]
}

// Op is one operation about to happen.
type Op struct {
	Kind   OpKind
	Name   string // file or directory; the old name for OpRename
	Offset int64  // OpWrite and OpRead
	Bytes  int    // OpWrite and OpRead; 0 when a file is opened or a directory listed
}

// Mem is a file system in memory.
type Mem struct {
	mu      sync.Mutex
	hook    func(Op) error
	lies    map[OpKind]bool
	root    *inode
	journal []change       // changes of names since their directory was synced, in order
	locks   map[string]int // holders; -1 is an exclusive one
}

var _ FS = (*Mem)(nil)

// change is one unsynced change of the names in a directory; a nil inode is a removal.
type change struct {
	dir *inode
	set map[string]*inode
}

func (c change) apply(names map[string]*inode) {
	for name, ino := range c.set {
		if ino == nil {
			delete(names, name)
		} else {
			names[name] = ino
		}
	}
}

// NewMem makes an empty file system.
func NewMem() *Mem { return &Mem{root: newDir(map[string]*inode{}), locks: map[string]int{}} }

// SetHook has h called before every operation from the goroutine that asked for
// it; an error makes the operation fail without an effect. nil removes the hook.
func (m *Mem) SetHook(h func(Op) error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.hook = h
}

// Lie makes every OpSync or OpSyncDir from here on report success without an
// effect: a disk like that must be noticed by a test that claims to see losses.
func (m *Mem) Lie(kind OpKind) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.lies == nil {
		m.lies = map[OpKind]bool{}
	}
	m.lies[kind] = true
}

func (m *Mem) before(op Op) error {
	m.mu.Lock()
	h := m.hook
	m.mu.Unlock()
	if h == nil {
		return nil
	}
	return h(op)
}

// CrashClone returns the file system as a power loss at this moment would leave
// it. With a nil rng only what was synced survives; otherwise a random subset of
// the unsynced sectors and a random prefix of the unsynced name changes survive
// too, which is as much as a disk and a journal may do on their own.
func (m *Mem) CrashClone(rng *rand.Rand) *Mem {
	m.mu.Lock()
	defer m.mu.Unlock()
	lucky := map[*inode]map[string]*inode{} // directories with names that nobody synced
	if rng != nil && len(m.journal) > 0 {
		for _, c := range m.journal[:rng.IntN(len(m.journal)+1)] {
			if lucky[c.dir] == nil {
				lucky[c.dir] = maps.Clone(c.dir.durable)
			}
			c.apply(lucky[c.dir])
		}
	}
	out := NewMem()
	out.root = m.root.afterCrash(rng, lucky)
	return out
}

// Clone returns an independent copy of everything, synced or not: what a kill
// of the process, but not of the machine, leaves.
func (m *Mem) Clone() *Mem {
	m.mu.Lock()
	defer m.mu.Unlock()
	out := NewMem()
	out.root = m.root.clone()
	return out
}

// at finds a file or directory; nil when there is none.
func (m *Mem) at(name string) *inode {
	n := m.root
	for part := range strings.SplitSeq(path.Clean(name), "/") {
		if part != "" && part != "." {
			if n = n.names[part]; n == nil {
				return nil
			}
		}
	}
	return n
}

// change gives names in a directory other inodes.
func (m *Mem) change(dir string, set map[string]*inode) error {
	d := m.at(dir)
	if d == nil || d.names == nil {
		return fs.ErrNotExist
	}
	c := change{dir: d, set: set}
	c.apply(d.names)
	m.journal = append(m.journal, c)
	return nil
}

// Create implements FS.
func (m *Mem) Create(name string) (File, error) {
	ino := &inode{dirty: map[int64]struct{}{}}
	if err := m.make(name, ino); err != nil {
		return nil, err
	}
	return &memFile{fs: m, name: name, ino: ino}, nil
}

func (m *Mem) make(name string, ino *inode) error {
	err := m.before(Op{Kind: OpCreate, Name: name})
	m.mu.Lock()
	defer m.mu.Unlock()
	if err == nil && m.at(name) != nil {
		err = fs.ErrExist
	}
	if err == nil {
		err = m.change(path.Dir(name), map[string]*inode{path.Base(name): ino})
	}
	return failed("create", name, err)
}

func failed(op, name string, err error) error {
	if err == nil {
		return nil
	}
	return &fs.PathError{Op: op, Path: name, Err: err}
}

// Open implements FS.
func (m *Mem) Open(name string) (File, error) {
	err := m.before(Op{Kind: OpRead, Name: name})
	m.mu.Lock()
	defer m.mu.Unlock()
	ino := m.at(name)
	if err == nil && ino == nil {
		err = fs.ErrNotExist
	}
	if err != nil {
		return nil, failed("open", name, err)
	}
	return &memFile{fs: m, name: name, ino: ino}, nil
}

// OpenRead implements FS.
func (m *Mem) OpenRead(name string) (File, error) { return m.Open(name) }

// Rename implements FS.
func (m *Mem) Rename(oldname, newname string) error {
	err := m.before(Op{Kind: OpRename, Name: oldname})
	m.mu.Lock()
	defer m.mu.Unlock()
	ino, taken := m.at(oldname), m.at(newname)
	switch {
	case err != nil:
	case path.Dir(oldname) != path.Dir(newname):
		err = errors.ErrUnsupported
	case ino == nil:
		err = fs.ErrNotExist
	case taken != nil && len(taken.names) > 0:
		err = syscall.ENOTEMPTY
	default:
		err = m.change(path.Dir(newname), map[string]*inode{path.Base(oldname): nil, path.Base(newname): ino})
	}
	return failed("rename", oldname, err)
}

// Remove implements FS.
func (m *Mem) Remove(name string) error {
	err := m.before(Op{Kind: OpRemove, Name: name})
	m.mu.Lock()
	defer m.mu.Unlock()
	ino := m.at(name)
	switch {
	case err != nil:
	case ino == nil:
		err = fs.ErrNotExist
	case len(ino.names) > 0:
		err = syscall.ENOTEMPTY
	default:
		err = m.change(path.Dir(name), map[string]*inode{path.Base(name): nil})
	}
	return failed("remove", name, err)
}

// MkdirAll implements FS.
func (m *Mem) MkdirAll(dir string) error {
	return mkdirAll(dir, func(dir string) (made bool, err error) {
		err = m.make(dir, newDir(map[string]*inode{}))
		if errors.Is(err, fs.ErrExist) {
			return false, nil
		}
		return err == nil, err
	}, m.SyncDir)
}

// List implements FS.
func (m *Mem) List(dir string) ([]string, error) { return m.list(dir, false) }

// Dirs implements FS.
func (m *Mem) Dirs(dir string) ([]string, error) { return m.list(dir, true) }

func (m *Mem) list(dir string, dirs bool) (names []string, err error) {
	err = m.before(Op{Kind: OpRead, Name: dir})
	m.mu.Lock()
	defer m.mu.Unlock()
	d := m.at(dir)
	if err == nil && d == nil {
		err = fs.ErrNotExist
	}
	if err != nil {
		return nil, failed("list", dir, err)
	}
	for name, ino := range d.names {
		if (ino.names != nil) == dirs {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names, nil
}

// SyncDir implements FS.
func (m *Mem) SyncDir(dir string) error {
	err := m.before(Op{Kind: OpSyncDir, Name: dir})
	m.mu.Lock()
	defer m.mu.Unlock()
	d := m.at(dir)
	if err == nil && d == nil {
		err = fs.ErrNotExist
	}
	if err != nil {
		return fmt.Errorf("sync directory %s: %w: %w", dir, ErrSync, err)
	}
	if m.lies[OpSyncDir] {
		return nil
	}
	m.journal = slices.DeleteFunc(m.journal, func(c change) bool {
		if c.dir == d {
			c.apply(d.durable)
		}
		return c.dir == d
	})
	return nil
}

// Lock implements FS.
func (m *Mem) Lock(name string, shared bool) (io.Closer, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	held := m.locks[name]
	switch {
	case held == 0 && !shared:
		m.locks[name] = -1
	case held >= 0 && shared:
		m.locks[name]++
	default:
		return nil, fmt.Errorf("lock %s: %w", name, ErrLocked)
	}
	return &memLock{m: m, name: name, shared: shared}, nil
}

type memLock struct {
	m      *Mem
	name   string
	shared bool
	once   sync.Once
}

func (l *memLock) Close() error {
	l.once.Do(func() {
		l.m.mu.Lock()
		defer l.m.mu.Unlock()
		if l.shared {
			l.m.locks[l.name]--
		} else {
			l.m.locks[l.name] = 0
		}
	})
	return nil
}
