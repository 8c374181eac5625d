package nodecert

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/internal/auth/authority"
	"github.com/sluice-iot/sluice/internal/lib/vfs"
	"github.com/sluice-iot/sluice/telemetry"
)

// Offline is a directory with the authority and the secret of a cluster, and with the credentials of its nodes, each in
// a directory of its own. It needs no cluster, and is made before there is one.
type Offline struct {
	Authority *authority.Authority
	Secret    string
	Endpoint  string // the public host for new nodes; initially that of the existing ones
	dir       string
	sealed    string
	seeds     []string // of all nodes
}

// OpenOffline opens the directory, or makes it.
func OpenOffline(dir string, now time.Time) (*Offline, error) {
	if err := Dir(dir).make(); err != nil {
		return nil, err
	}
	o := &Offline{dir: dir}
	secret, err := o.once("secret", func() (string, error) { return rand.Text(), nil })
	if err != nil {
		return nil, err
	}
	o.Secret = secret
	o.sealed, err = o.once("authority.json", func() (string, error) {
		a, err := authority.New(now)
		if err != nil {
			return "", err
		}
		return a.Seal([]byte(secret))
	})
	if err != nil {
		return nil, err
	}
	if o.Authority, err = authority.Open(o.sealed, []byte(secret)); err != nil {
		return nil, fmt.Errorf("%s: %w", dir, err)
	}
	if err := o.readSeeds(); err != nil {
		return nil, err
	}
	return o, replace(o.CA(), o.Authority.NodesCA(), 0o644)
}

// CA has what devices and people should trust.
func (o *Offline) CA() string { return filepath.Join(o.dir, "ca.pem") }

// once reads a file, which is made if there is none.
func (o *Offline) once(name string, create func() (string, error)) (string, error) {
	path := filepath.Join(o.dir, name)
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		text, err := create()
		if err != nil {
			return "", err
		}
		return text, replace(path, []byte(text+"\n"), 0o600)
	}
	return strings.TrimSpace(string(b)), err
}

// ErrExists is for a node that has its directory.
var ErrExists = errors.New("already exists, left unchanged")

// Expect adds the gossip addresses of nodes, which those that are made next will look for.
func (o *Offline) Expect(seeds ...string) {
	o.seeds = append(o.seeds, seeds...)
	slices.Sort(o.seeds)
	o.seeds = slices.Compact(o.seeds)
}

// Node makes the directory of a node, with files beside its credentials, and returns its path. It never changes a
// directory: ErrExists.
func (o *Offline) Node(id telemetry.NodeID, hosts []string, life time.Duration, files map[string]string) (string, error) {
	path := filepath.Join(o.dir, string(id))
	hosts = withEndpoint(hosts, o.Endpoint)
	if _, err := os.Lstat(path); err == nil {
		if old, err := Dir(path).read(); err == nil {
			for _, host := range hosts {
				if old.VerifyHostname(host) != nil {
					return path, fmt.Errorf("the certificate in %s is not valid for %s: remove that directory to issue a new one", path, host)
				}
			}
		}
		return path, ErrExists
	}
	certificate, key, err := Issue(o.Authority, id, slices.Concat(Local, hosts), life)
	if err != nil {
		return path, err
	}
	tmp := filepath.Join(o.dir, "."+string(id)+".tmp") // a cut leaves no half of a node
	if err := os.RemoveAll(tmp); err != nil {
		return path, err
	}
	cluster := Cluster{Secret: o.Secret, Seeds: o.seeds, TLS: true, Endpoint: o.Endpoint}
	err = Dir(tmp).Write(&Credentials{Certificate: certificate, Key: key, CA: o.Authority.NodesCA(), Authority: o.sealed, Cluster: cluster})
	for name, text := range files {
		if err == nil {
			err = replace(filepath.Join(tmp, name), []byte(text), 0o600)
		}
	}
	if err == nil {
		err = os.Rename(tmp, path)
	}
	if err == nil {
		err = vfs.OS{}.SyncDir(o.dir)
	}
	return path, err
}

// readSeeds finds the seeds and the endpoint of the nodes that were made before.
func (o *Offline) readSeeds() error {
	files, err := filepath.Glob(filepath.Join(o.dir, "*", "cluster.json"))
	if err != nil {
		return err
	}
	for _, file := range files {
		c, err := Dir(filepath.Dir(file)).Cluster()
		if err != nil {
			return err
		}
		o.Expect(c.Seeds...)
		o.Endpoint = cmp.Or(o.Endpoint, c.Endpoint)
	}
	return nil
}
