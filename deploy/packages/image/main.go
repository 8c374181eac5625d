package main

import (
	"bytes"
	"debug/buildinfo"
	"debug/elf"
	"errors"
	"flag"
	"fmt"
	"os"
	"time"
)

func main() {
	var im image
	binary := flag.String("binary", "", "static sluice binary for Linux")
	flag.Func("notices", "file with the licences of the binary, from notices.sh", func(path string) (err error) {
		im.notices, err = os.ReadFile(path)
		return err
	})
	out := flag.String("out", "", "archive to write")
	epoch := flag.Int64("time", 0, "timestamp of the image and its files, in Unix seconds")
	filesOnly := flag.Bool("files", false, "write only the files of the image, as a tar archive")
	flag.StringVar(&im.name, "name", "localhost/sluice:dev", "NAME:TAG of the image")
	flag.StringVar(&im.version, "version", "", "version, for the labels")
	flag.StringVar(&im.revision, "revision", "", "commit, for the labels")
	flag.Parse()
	im.created = time.Unix(*epoch, 0).UTC()
	if err := im.write(*binary, *out, *filesOnly); err != nil {
		fmt.Fprintln(os.Stderr, "image:", err)
		os.Exit(1)
	}
}

func (im *image) write(binary, out string, filesOnly bool) (err error) {
	if binary == "" || out == "" {
		return errors.New("the binary and the archive are required: -binary FILE -out FILE")
	}
	if im.program, err = os.ReadFile(binary); err != nil {
		return err
	}
	if im.arch, err = architecture(im.program); err != nil {
		return fmt.Errorf("%s: %w", binary, err)
	}
	build := im.archive
	if filesOnly {
		build = im.files
	}
	b, err := build()
	if err != nil {
		return err
	}
	return os.WriteFile(out, b, 0o644)
}

// architecture refuses a program that an image without libraries could not start.
func architecture(program []byte) (string, error) {
	f, err := elf.NewFile(bytes.NewReader(program))
	if err != nil {
		return "", fmt.Errorf("not a Linux binary (%w): build it with GOOS=linux", err)
	}
	for _, p := range f.Progs {
		if p.Type == elf.PT_INTERP {
			return "", errors.New("the binary needs shared libraries, which the image lacks: build it with CGO_ENABLED=0")
		}
	}
	info, err := buildinfo.Read(bytes.NewReader(program))
	if err != nil {
		return "", err
	}
	for _, s := range info.Settings {
		if s.Key == "GOARCH" {
			return s.Value, nil
		}
	}
	return "", errors.New("cannot determine the architecture of the binary")
}
