package identity

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/sluice-iot/sluice/internal/lib/vfs"
)

// files has two copies, because a gateway that loses its identity needs a visit.
var files = [...]string{"identity.json", "identity.json.copy"}

// ErrNotEnrolled is returned by Load for a directory without an identity.
var ErrNotEnrolled = errors.New("the agent is not enrolled: run the command that `sluice gateway create` prints")

// Identity is stored as one file, so that key and certificate change together.
type Identity struct {
	Site        string   `json:"site"`
	Addresses   []string `json:"addresses"`
	Proxy       string   `json:"proxy,omitempty"`
	CA          string   `json:"ca,omitempty"` // PEM; the system's roots if empty
	Certificate string   `json:"certificate"`  // PEM
	Key         string   `json:"key"`          // PEM

	// Announced is the part of CA that the cluster has sent in a rotation.
	Announced string `json:"announced_ca,omitempty"`
	// Checksum detects damage that still parses, so that Load takes the copy.
	Checksum uint32 `json:"checksum"`

	pair tls.Certificate
}

// Load reads the identity in a data directory.
func Load(dir string) (*Identity, error) {
	problem := ErrNotEnrolled
	for _, name := range files {
		path := filepath.Join(dir, name)
		id, err := read(path)
		if err == nil {
			return id, nil
		}
		if !errors.Is(err, fs.ErrNotExist) && problem == ErrNotEnrolled {
			problem = fmt.Errorf("read the identity in %s: %w", path, err)
		}
	}
	return nil, problem
}

func read(path string) (*Identity, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	id := &Identity{}
	if err := json.Unmarshal(data, id); err != nil {
		return nil, err
	}
	if id.Checksum != id.checksum() {
		return nil, errors.New("the file is damaged or was edited: enroll again")
	}
	return id, id.parse()
}

func (id *Identity) checksum() uint32 {
	return crc32.ChecksumIEEE(fmt.Appendln(nil, id.Site, id.Addresses, id.Proxy, id.CA, id.Certificate, id.Key, id.Announced))
}

func (id *Identity) parse() (err error) {
	if id.Site == "" || len(id.Addresses) == 0 {
		return errors.New("the site or the address is missing")
	}
	id.pair, err = tls.X509KeyPair([]byte(id.Certificate), []byte(id.Key))
	return err
}

// Leaf returns the agent's certificate.
func (id *Identity) Leaf() *x509.Certificate { return id.pair.Leaf }

// Save validates and stores the identity.
func (id *Identity) Save(dir string) error {
	if err := id.parse(); err != nil {
		return fmt.Errorf("invalid identity: %w", err)
	}
	id.Checksum = id.checksum()
	data, err := json.MarshalIndent(id, "", "  ")
	for _, name := range files {
		if err == nil {
			err = writePrivate(dir, name, data)
		}
	}
	return err
}

// writePrivate gives the file to the owner of the directory, since root enrolls for the service's user.
func writePrivate(dir, name string, data []byte) error {
	path := filepath.Join(dir, name)
	if err := vfs.ReplaceFile(path, data, 0o600); err != nil {
		return err
	}
	info, err := os.Stat(dir)
	if err != nil {
		return err
	}
	if owner, ok := info.Sys().(*syscall.Stat_t); ok && os.Geteuid() == 0 && owner.Uid != 0 {
		return os.Lchown(path, int(owner.Uid), int(owner.Gid))
	}
	return nil
}

// application is a new key with its certificate signing request, both in PEM.
type application struct {
	Key     string `json:"key,omitempty"`
	Request string `json:"certificateSigningRequest"`
}

func newApplication() (a application, err error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return a, err
	}
	keyDER, keyErr := x509.MarshalPKCS8PrivateKey(key)
	requestDER, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key)
	return application{encodePEM("PRIVATE KEY", keyDER), encodePEM("CERTIFICATE REQUEST", requestDER)}, errors.Join(keyErr, err)
}

// body returns the request without the key.
func (a application) body() []byte {
	data, _ := json.Marshal(application{Request: a.Request}) // strings always encode
	return data
}

// response has the fields of the cluster's answers over HTTP and MQTT.
type response struct {
	Certificate  string `json:"certificatePem"`
	Site         string `json:"thingName"`
	Detail       string `json:"detail"`
	ErrorMessage string `json:"errorMessage"`
}

func encodePEM(kind string, der []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
}
