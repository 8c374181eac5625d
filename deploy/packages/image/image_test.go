package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/x509"
	"encoding/json"
	"io"
	"strings"
	"testing"
	"time"
)

func untar(t *testing.T, r io.Reader) map[string][]byte {
	t.Helper()
	files := map[string][]byte{}
	for archive := tar.NewReader(r); ; {
		h, err := archive.Next()
		if err == io.EOF {
			return files
		} else if err != nil {
			t.Fatal(err)
		}
		files[h.Name], _ = io.ReadAll(archive)
	}
}

func TestIndexLeadsToTheProgramAndTheAuthorities(t *testing.T) {
	im := image{name: "registry.example.net:5000/iot/sluice:v1.2.3", arch: "arm64", created: time.Unix(1e9, 0), program: []byte("program")}
	im.notices = []byte("licences")
	b, err := im.archive()
	if err != nil {
		t.Fatal(err)
	}
	if again, _ := im.archive(); !bytes.Equal(b, again) {
		t.Error("two archives of one image differ")
	}
	files := untar(t, bytes.NewReader(b))
	var doc struct{ Manifests, Layers []struct{ Digest string } }
	blob := func(d string) []byte {
		b := files["blobs/sha256/"+strings.TrimPrefix(d, "sha256:")]
		if digest(b) != d {
			t.Fatalf("the blob %s has the digest %s", d, digest(b))
		}
		return b
	}
	json.Unmarshal(files["index.json"], &doc)
	json.Unmarshal(blob(doc.Manifests[0].Digest), &doc)
	layer, err := gzip.NewReader(bytes.NewReader(blob(doc.Layers[0].Digest)))
	if err != nil {
		t.Fatal(err)
	}
	files = untar(t, layer)
	if got := string(files["NOTICES"]); got != "licences" {
		t.Errorf("the notices are %q", got)
	}
	pems := files["etc/ssl/certs/ca-certificates.crt"]
	if n := bytes.Count(pems, []byte("BEGIN")); string(files["sluice"]) != "program" || n < 80 || !x509.NewCertPool().AppendCertsFromPEM(pems) {
		t.Errorf("program %q, %d authorities", files["sluice"], n)
	}
}

func TestWhatNoEngineCouldRunIsRefused(t *testing.T) {
	for _, name := range []string{"sluice", "localhost:5000/sluice", "example.net/Sluice:1", "sluice:1.2.3+4"} {
		if _, err := (&image{name: name}).archive(); err == nil || !strings.Contains(err.Error(), "use lower case and a tag") {
			t.Errorf("name %s: %v", name, err)
		}
	}
	if _, err := architecture([]byte("#!/bin/sh\n")); err == nil || !strings.Contains(err.Error(), "GOOS=linux") {
		t.Errorf("a script: %v", err)
	}
}
