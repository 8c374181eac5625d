package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// user runs the node: the number that images without a distribution commonly take for "not root".
const user = 65532

type image struct {
	name, version, revision, arch string
	created                       time.Time
	program, notices              []byte
}

// entry is a file, or a directory if its name ends with a slash.
type entry struct {
	name  string
	mode  int64
	owner int
	data  []byte
}

// files is the only layer.
func (im *image) files() ([]byte, error) {
	return im.tar([]entry{
		{name: "NOTICES", mode: 0o644, data: im.notices},
		{name: "etc/", mode: 0o755},
		{name: "etc/group", mode: 0o644, data: fmt.Appendf(nil, "root:x:0:\nsluice:x:%d:\n", user)},
		{name: "etc/passwd", mode: 0o644, data: fmt.Appendf(nil, "root:x:0:0::/:/sbin/nologin\nsluice:x:%d:%[1]d::/var/lib/sluice:/sbin/nologin\n", user)},
		{name: "etc/sluice/", mode: 0o755},
		{name: "etc/ssl/", mode: 0o755},
		{name: "etc/ssl/certs/", mode: 0o755},
		{name: "etc/ssl/certs/ca-certificates.crt", mode: 0o644, data: authorities()},
		{name: "sluice", mode: 0o755, data: im.program},
		{name: "tmp/", mode: 0o1777},
		{name: "var/", mode: 0o755},
		{name: "var/lib/", mode: 0o755},
		{name: "var/lib/sluice/", mode: 0o750, owner: user}, // a new volume inherits the owner
	})
}

// authorities are Mozilla's in the version that go.mod pins, less those that are trusted only on
// a condition, which a PEM file cannot express.
func authorities() (pems []byte) {
	for root := range bundle.Roots() {
		if root.Constraint == nil {
			pems = append(pems, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate})...)
		}
	}
	return pems
}

type object = map[string]any // encoding/json sorts its keys

func (im *image) config(files []byte) object {
	return object{
		"architecture": im.arch, "os": "linux", "created": im.created,
		"rootfs":  object{"type": "layers", "diff_ids": []string{digest(files)}},
		"history": []object{{"created": im.created, "created_by": "make image"}},
		"config": object{
			"User":         fmt.Sprintf("%d:%[1]d", user), // a number, or Kubernetes cannot check runAsNonRoot
			"Entrypoint":   []string{"/sluice"},
			"Cmd":          []string{"node", "--config", "/etc/sluice/sluice.yaml"},
			"Volumes":      object{"/var/lib/sluice": object{}},
			"ExposedPorts": object{"1883/tcp": object{}, "8883/tcp": object{}, "8080/tcp": object{}, "7400/tcp": object{}, "7401/tcp": object{}, "7401/udp": object{}},
			"Labels": object{
				"org.opencontainers.image.title":    "sluice",
				"org.opencontainers.image.source":   "https://github.com/sluice-iot/sluice",
				"org.opencontainers.image.licenses": "Apache-2.0",
				"org.opencontainers.image.version":  im.version,
				"org.opencontainers.image.revision": im.revision,
			},
		},
	}
}

var reference = regexp.MustCompile(`^([a-zA-Z0-9.-]+(?::\d+)?/)?[a-z0-9][a-z0-9._/-]*:(\w[\w.-]{0,127})$`)

func (im *image) archive() ([]byte, error) {
	name := reference.FindStringSubmatch(im.name)
	if name == nil {
		return nil, fmt.Errorf("invalid image name %q: use lower case and a tag, such as registry.example.net/sluice:1.2.3", im.name)
	}
	files, err := im.files()
	if err != nil {
		return nil, err
	}
	var layer bytes.Buffer
	z := gzip.NewWriter(&layer)
	_, err = z.Write(files)
	if err := errors.Join(err, z.Close()); err != nil {
		return nil, fmt.Errorf("compress the layer: %w", err)
	}

	entries := []entry{{name: "blobs/", mode: 0o755}, {name: "blobs/sha256/", mode: 0o755}}
	blob := func(kind string, data []byte) (descriptor object, path string) {
		path = "blobs/" + strings.Replace(digest(data), ":", "/", 1)
		entries = append(entries, entry{name: path, mode: 0o644, data: data})
		return object{"mediaType": "application/vnd.oci.image." + kind, "digest": digest(data), "size": len(data)}, path
	}
	layers, layerPath := blob("layer.v1.tar+gzip", layer.Bytes())
	config, configPath := blob("config.v1+json", encode(im.config(files)))
	manifest, _ := blob("manifest.v1+json", encode(object{
		"schemaVersion": 2, "mediaType": "application/vnd.oci.image.manifest.v1+json", "config": config, "layers": []object{layers},
	}))
	manifest["platform"] = object{"os": "linux", "architecture": im.arch}
	manifest["annotations"] = object{"io.containerd.image.name": im.name, "org.opencontainers.image.ref.name": name[2]}
	return im.tar(append(entries,
		entry{name: "index.json", mode: 0o644, data: encode(object{"schemaVersion": 2, "mediaType": "application/vnd.oci.image.index.v1+json", "manifests": []object{manifest}})},
		entry{name: "manifest.json", mode: 0o644, data: encode([]object{{"Config": configPath, "RepoTags": []string{im.name}, "Layers": []string{layerPath}}})},
		entry{name: "oci-layout", mode: 0o644, data: encode(object{"imageLayoutVersion": "1.0.0"})},
	))
}

func (im *image) tar(entries []entry) ([]byte, error) {
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for _, e := range entries {
		h := &tar.Header{Name: e.name, Mode: e.mode, Uid: e.owner, Gid: e.owner, Size: int64(len(e.data)), ModTime: im.created, Format: tar.FormatUSTAR}
		if err := w.WriteHeader(h); err != nil {
			return nil, fmt.Errorf("add %s: %w", e.name, err)
		}
		if _, err := w.Write(e.data); err != nil {
			return nil, fmt.Errorf("add %s: %w", e.name, err)
		}
	}
	err := w.Close()
	return b.Bytes(), err
}

func digest(b []byte) string { return fmt.Sprintf("sha256:%x", sha256.Sum256(b)) }

func encode(v any) []byte {
	b, _ := json.Marshal(v) // strings, numbers, and a time that a tar header has taken
	return b
}
