package pgtest

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
)

// template holds the output of one initdb in memory (about 40 MB), so that
// nothing is left to remove when the process ends.
var template struct {
	sync.Mutex
	files []templateFile
}

type templateFile struct {
	name string
	dir  bool
	data []byte
}

// initFromTemplate creates the data directory. Only the first call runs initdb.
func (s *Server) initFromTemplate() error {
	template.Lock()
	defer template.Unlock()
	if template.files == nil {
		if err := s.initdb(); err != nil {
			return err
		}
		files, err := readTemplate(os.DirFS(s.data()))
		if err != nil {
			return fmt.Errorf("read the data directory: %w", err)
		}
		template.files = files
		return nil
	}
	for _, f := range template.files {
		if err := s.create(f); err != nil {
			return fmt.Errorf("copy the data directory: %w", err)
		}
	}
	return nil
}

func readTemplate(root fs.FS) (files []templateFile, err error) {
	err = fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		f := templateFile{name: name, dir: entry.IsDir()}
		if !f.dir {
			f.data, err = fs.ReadFile(root, name)
		}
		files = append(files, f)
		return err
	})
	return files, err
}

func (s *Server) create(f templateFile) (err error) {
	path := filepath.Join(s.data(), f.name)
	if f.dir {
		err = os.Mkdir(path, 0o700)
	} else {
		err = os.WriteFile(path, f.data, 0o600)
	}
	if err != nil || s.owner == nil {
		return err
	}
	return os.Chown(path, int(s.owner.Uid), int(s.owner.Gid))
}
