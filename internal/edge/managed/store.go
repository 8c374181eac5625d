package managed

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/internal/lib/vfs"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto/manifest"
)

// stateFiles hold the same content, because the blobs are useless without it.
var stateFiles = []string{"state", "state.copy"}

const stateHeader = "sluice-edge-settings-1 "

// store keeps the state and the blobs, which are named by their digests. Only blob may be called concurrently.
type store struct {
	dir    string
	saved  string                    // content of the state files
	parts  map[string]manifest.Files // by digest; a rollback must not depend on the disk
	pinned manifest.Digests          // versions to keep besides those of the state
}

func (s *store) path(name string) string { return filepath.Join(s.dir, name) }

// write leaves an intact file alone. The mode is private, because a configuration can contain passwords.
func (s *store) write(name, content string) error {
	if old, err := os.ReadFile(s.path(name)); err == nil && string(old) == content {
		return nil
	}
	return vfs.ReplaceFile(s.path(name), []byte(content), 0o600)
}

// load returns the first intact copy of the state. If there is none, the state is empty.
func (s *store) load() (_ state, damage error) {
	for _, name := range stateFiles {
		content, err := os.ReadFile(s.path(name))
		header, body, _ := strings.Cut(string(content), "\n")
		loaded := newState()
		if header == stateHeader+manifest.Digest(body) && json.Unmarshal([]byte(body), &loaded) == nil {
			return loaded, nil
		}
		if !errors.Is(err, fs.ErrNotExist) {
			damage = fmt.Errorf("%s is damaged, unreadable or from a later release", s.path(stateFiles[0]))
		}
	}
	return newState(), damage
}

// save writes the state if it has changed, and then removes the content that it no longer names.
func (s *store) save(st *state) error {
	body, err := json.Marshal(st)
	content := stateHeader + manifest.Digest(string(body)) + "\n" + string(body)
	if err != nil || content == s.saved {
		return err
	}
	s.saved = ""
	for _, name := range stateFiles {
		if err := s.write(name, content); err != nil {
			return err
		}
	}
	s.saved = content
	s.prune(slices.AppendSeq(st.digests(), maps.Values(s.pinned)))
	return nil
}

func (s *store) prune(parts []string) {
	maps.DeleteFunc(s.parts, func(digest string, _ manifest.Files) bool { return !slices.Contains(parts, digest) })
	keep := slices.Clone(parts)
	for _, digest := range parts {
		index, _ := readIndex(digest, s.blob) // the files of a damaged index are fetched again
		keep = slices.AppendSeq(keep, maps.Values(index))
	}
	entries, _ := os.ReadDir(s.dir) // the next call removes any leftovers
	for _, e := range entries {
		if manifest.ValidDigest(strings.TrimSuffix(e.Name(), ".tmp")) && !slices.Contains(keep, e.Name()) {
			_ = os.Remove(s.path(e.Name()))
		}
	}
}

// put stores a version of a part. After an error, the version is available until the process ends.
func (s *store) put(files manifest.Files) (digest string, err error) {
	digest, blobs := files.Blobs()
	s.parts[digest] = files
	for name, blob := range blobs {
		if err := s.write(name, blob); err != nil {
			return digest, err
		}
	}
	return digest, nil
}

func (s *store) files(digest string) (files manifest.Files, err error) {
	if files = s.parts[digest]; files == nil {
		files, err = readFiles(digest, s.blob)
		s.parts[digest] = files
	}
	return files, err
}

func (s *store) blob(digest string) (string, error) {
	if !manifest.ValidDigest(digest) {
		return "", fmt.Errorf("invalid digest %.40q", digest)
	}
	content, err := os.ReadFile(s.path(digest))
	blob := string(content)
	if err == nil && manifest.Digest(blob) != digest {
		err = fmt.Errorf("%s is damaged", s.path(digest))
	}
	return blob, err
}

func readIndex(digest string, blob func(string) (string, error)) (index manifest.Index, err error) {
	if digest == "" {
		return nil, nil
	}
	text, err := blob(digest)
	if err == nil {
		err = json.Unmarshal([]byte(text), &index)
	}
	return index, err
}

func readFiles(digest string, blob func(string) (string, error)) (manifest.Files, error) {
	index, err := readIndex(digest, blob)
	if err != nil {
		return nil, err
	}
	files := manifest.Files{}
	for _, name := range slices.Sorted(maps.Keys(index)) {
		if files[name], err = blob(index[name]); err != nil {
			return nil, err
		}
	}
	return files, nil
}
