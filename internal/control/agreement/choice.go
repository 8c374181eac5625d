package agreement

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/sluice-iot/sluice/cluster/meta"
)

// ErrElsewhere keeps a node from a store that is not the cluster's.
var ErrElsewhere = errors.New("this is not the cluster's store")

// Kind is that of a store.
type Kind int

// The kinds.
const (
	InFiles Kind = iota
	InDatabase
	Nowhere // the cluster has a database that this node's configuration does not name
)

// Choice is what a node knows of the cluster's store and of the one that its configuration names.
// All methods may be called from any goroutine.
type Choice struct {
	cluster atomic.Pointer[string] // "": see Alone; nil: not heard yet
	named   atomic.Pointer[string] // nil: not known yet
	adopted atomic.Pointer[string] // see Adopt
	known   chan struct{}          // closed when the cluster's has been heard
	first   sync.Once

	isolated atomic.Bool
}

// NewChoice returns a Choice that knows nothing yet.
func NewChoice() *Choice { return &Choice{known: make(chan struct{})} }

// Alone returns the Choice of a node that asks nobody.
func Alone() *Choice {
	c := NewChoice()
	c.settle("")
	return c
}

func load(p *atomic.Pointer[string]) string {
	if s := p.Load(); s != nil {
		return *s
	}
	return ""
}

// Name says what the configuration names.
func (c *Choice) Name(store string) { c.named.Store(&store) }

// Adopt supplies the URL of a database that the configuration lacks, for the next runs of the node.
func (c *Choice) Adopt(url string) {
	c.adopted.Store(&url)
	c.Name("")
}

// Adopted returns the URL given to Adopt, or "".
func (c *Choice) Adopted() string { return load(&c.adopted) }

// Named is what the configuration names, "" while that is not known.
func (c *Choice) Named() string { return load(&c.named) }

// Isolate makes Admit accept only a database for rehearsals. Call it before Hear.
func (c *Choice) Isolate() { c.isolated.Store(true) }

// Admit implements postgres.Config.Admit. It waits until the cluster has a store.
func (c *Choice) Admit(ctx context.Context, identity string) error {
	c.Name(database + identity)
	select {
	case <-c.known:
	case <-ctx.Done():
		return ctx.Err()
	}
	if c.differs() {
		return ErrElsewhere
	}
	if c.isolated.Load() {
		return CheckRehearsal(identity)
	}
	return nil
}

// Hear notes what the meta group says, and reports whether that is new.
func (c *Choice) Hear(st *meta.State) (news bool) {
	if st.Store == "" {
		return false // it will be agreed on in a moment
	}
	return c.settle(st.Store)
}

func (c *Choice) settle(now string) (news bool) {
	old := c.cluster.Swap(&now)
	c.first.Do(func() { close(c.known) })
	return old == nil || *old != now
}

// differs reports whether the configuration names another store than the cluster's.
func (c *Choice) differs() bool {
	of, own := load(&c.cluster), load(&c.named)
	return of != "" && own != "" && !Same(of, own)
}

// Kind is the kind of store that a node should open: the cluster's, if it can have it. configured
// says that its configuration names a database.
func (c *Choice) Kind(configured bool) Kind {
	of := load(&c.cluster)
	switch {
	case of == Files:
		return InFiles
	case configured:
		return InDatabase
	case of != "":
		return Nowhere
	}
	return InFiles
}

// Usable reports whether a node that has opened a store can write and read where the cluster does.
func (c *Choice) Usable(open Kind) bool {
	return open == InFiles || open == InDatabase && !c.differs()
}

// Uses is the store in use by a node that has opened one, "" if there is none.
func (c *Choice) Uses(open Kind) string {
	switch {
	case open == InFiles:
		return Files
	case !c.Usable(open):
		return ""
	}
	return load(&c.named)
}

// Alarm says that the configuration names another store, "" if it does not.
func (c *Choice) Alarm() string {
	of, own := load(&c.cluster), load(&c.named)
	switch {
	case !c.differs():
		return ""
	case of == Files:
		return fmt.Sprintf("store.database points to %s, but the cluster still stores its rows in files: "+
			"they are copied once all nodes are configured with the same store; `sluice database move` starts this, or names the obstacle", Describe(own))
	case own == Files:
		return fmt.Sprintf("store.database is not set, but the cluster stores its rows in %s and cannot switch back to files: set it again", Describe(of))
	}
	return fmt.Sprintf("store.database points to %s, but the cluster stores its rows in %s: this node will not write to a different store; the cluster switches once all nodes are configured with the same store", Describe(own), Describe(of))
}

// Compare compares the store of a configuration with the one that a stopped cluster remembers. A
// database may have been restored on another server since; identity asks it who it is, and is nil
// if the configuration names none.
func Compare(ctx context.Context, remembered string, identity func(context.Context) (string, error)) (warning string, err error) {
	switch isDatabase := strings.HasPrefix(remembered, database); {
	case remembered == "": // each node of the first release used its own
		return "", nil
	case isDatabase && identity == nil:
		return "", fmt.Errorf("store.database is not set, but the cluster stores its rows in %s: use this node's previous configuration", Describe(remembered))
	case !isDatabase && identity != nil:
		return "", errors.New("store.database is set, but the cluster stores its rows in files on the nodes: use this node's previous configuration")
	case !isDatabase:
		return "", nil
	}
	own, err := identity(ctx)
	if own = database + own; err != nil || Same(own, remembered) {
		return "", nil // whoever needs its rows says why there is no answer
	}
	return fmt.Sprintf("store.database points to %s, but the cluster stored its rows in %s: continue only if the new database contains the rows of the old one", Describe(own), Describe(remembered)), nil
}
