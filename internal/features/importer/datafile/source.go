package datafile

import (
	"archive/zip"
	"bufio"
	"bytes"
	"compress/bzip2"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/klauspost/compress/zstd"
	"github.com/ulikunitz/xz"
)

const (
	// headBytes is what is looked at of a file to tell its form, and of standard input to tell
	// everything.
	headBytes = 1 << 20
	// layersMax is how many packings may be around each other: a .csv.gz in a .zip.
	layersMax = 4
)

// source is where the bytes come from. A file can be opened again and again, standard input once.
type source struct {
	path  string // "-" is stdin
	name  string // for people
	stdin io.Reader
	size  int64 // of the file, 0 when not known
	read  atomic.Int64
	ahead *lookahead // of standard input
	spool *os.File   // standard input that has to be a file: a workbook or an archive
}

func newSource(opt *Options) (*source, error) {
	s := &source{path: opt.Path, name: opt.Path, stdin: opt.Stdin}
	if s.path == "-" {
		s.name = "standard input"
		s.ahead = newLookahead(opt.Stdin, &s.read)
		return s, s.settle(opt.Spool)
	}
	st, err := os.Stat(s.path)
	if err == nil && st.IsDir() {
		err = fmt.Errorf("%s is a directory: specify a file", s.path)
	}
	if err != nil {
		return nil, fmt.Errorf("open input: %w", err)
	}
	if st.Mode().IsRegular() {
		s.size = st.Size()
		return s, nil
	}
	f, err := os.Open(s.path) // a pipe can be read only once too
	if err != nil {
		return nil, fmt.Errorf("open input: %w", err)
	}
	s.ahead = newLookahead(f, &s.read)
	s.ahead.owned = f
	return s, s.settle(opt.Spool)
}

// settle looks at the beginning of what can be read only once. An archive has its table of contents at
// its end, so it is written to a file first; with spool everything is.
func (s *source) settle(spool bool) error {
	s.ahead.fill()
	if !spool && !bytes.HasPrefix(s.ahead.head, []byte(zipMagic)) && !isParquet(s.ahead.head) {
		return nil
	}
	f, err := s.keep(s.ahead.again())
	if err != nil {
		s.close()
		return err
	}
	s.spool = f
	if st, err := f.Stat(); err == nil {
		s.size = st.Size()
	}
	return nil
}

const zipMagic = "PK\x03\x04"

// once reports that the input cannot be read again.
func (s *source) once() bool { return s.ahead != nil && s.spool == nil }

func (s *source) close() {
	if s.ahead != nil {
		s.ahead.close()
	}
	if s.spool != nil {
		_ = s.spool.Close() // it has no name any more
	}
}

// content is an opened input, unpacked.
type content struct {
	io.Reader
	packed  bool     // its offsets are not those of the file
	file    *os.File // nil where it cannot be read from the middle
	book    *os.File // a workbook
	parquet *io.SectionReader
	closers []func() error
}

func (c *content) Close() error {
	var err error
	for _, f := range slices.Backward(c.closers) {
		err = errors.Join(err, f())
	}
	return err
}

// counter counts what was read of the file as it lies on the disk.
type counter struct {
	io.Reader
	n *atomic.Int64
}

func (c counter) Read(b []byte) (int, error) {
	n, err := c.Reader.Read(b)
	c.n.Add(int64(n))
	return n, err
}

// open begins at the first byte. member names the file of an archive that holds several. With sample,
// what can be read only once ends behind its head.
func (s *source) open(member string, sample bool) (*content, error) {
	c := &content{}
	var file *os.File
	switch {
	case s.spool != nil:
		if _, err := s.spool.Seek(0, io.SeekStart); err != nil {
			return nil, fmt.Errorf("read %s: %w", s.name, err)
		}
		s.read.Store(0)
		file, c.Reader = s.spool, counter{s.spool, &s.read}
	case s.ahead != nil:
		if c.Reader = s.ahead.again(); sample {
			c.Reader = bytes.NewReader(s.ahead.head)
		}
	default:
		f, err := os.Open(s.path)
		if err != nil {
			return nil, fmt.Errorf("open input: %w", err)
		}
		s.read.Store(0)
		file, c.Reader = f, counter{f, &s.read}
		c.closers = append(c.closers, f.Close)
	}
	c.file = file
	if err := s.unpack(c, file, member); err != nil {
		_ = c.Close() // read only
		return nil, err
	}
	return c, nil
}

// unpack takes off what is packed around the text, as its first bytes tell.
func (s *source) unpack(c *content, file *os.File, member string) error {
	for range layersMax {
		b := bufio.NewReaderSize(c.Reader, 64<<10)
		magic, err := b.Peek(512)
		if err != nil && !errors.Is(err, io.EOF) {
			return fmt.Errorf("read %s: %w", s.name, err)
		}
		c.Reader = b
		if err := foreign(s.name, magic); err != nil {
			return err
		}
		switch {
		case bytes.HasPrefix(magic, []byte("\x1f\x8b")):
			z, err := gzip.NewReader(b)
			if err != nil {
				return fmt.Errorf("read %s: %w", s.name, err)
			}
			c.Reader = z
		case bytes.HasPrefix(magic, []byte("\x28\xb5\x2f\xfd")):
			z, err := zstd.NewReader(b, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(1<<30))
			if err != nil {
				return fmt.Errorf("read %s: %w", s.name, err)
			}
			c.Reader = z
			c.closers = append(c.closers, func() error { z.Close(); return nil })
		case bytes.HasPrefix(magic, []byte("BZh")) && len(magic) > 9 && bytes.Equal(magic[4:10], []byte("1AY&SY")):
			c.Reader = bzip2.NewReader(b)
		case bytes.HasPrefix(magic, []byte("\xfd7zXZ\x00")):
			z, err := xz.NewReader(b)
			if err != nil {
				return fmt.Errorf("read %s: %w", s.name, err)
			}
			c.Reader = z
		case bytes.HasPrefix(magic, []byte(zipMagic)) || bytes.HasPrefix(magic, []byte("PK\x05\x06")):
			if file == nil || c.packed {
				if file, err = s.keep(c.Reader); err != nil {
					return err
				}
				c.closers = append(c.closers, file.Close)
			}
			if done, err := s.unzip(c, file, member); done || err != nil {
				return err
			}
			file = nil
		case isParquet(magic):
			return s.seekable(c, file)
		default:
			return nil
		}
		c.packed = true
	}
	return fmt.Errorf("%s has more than %d layers of compression: unpack it first", s.name, layersMax-1)
}

// isParquet tells the magic number from a column named PAR1 by the binary header that follows it.
func isParquet(head []byte) bool {
	rest, ok := bytes.CutPrefix(head, []byte(parquetMagic))
	return ok && len(rest) > 0 && rest[0] < ' ' && !bytes.ContainsAny(rest[:1], "\t\r\n")
}

// seekable provides random access to a Parquet file.
func (s *source) seekable(c *content, file *os.File) (err error) {
	if file == nil || c.packed {
		if file, err = s.keep(c.Reader); err != nil {
			return err
		}
		c.closers = append(c.closers, file.Close)
	}
	st, err := file.Stat()
	if err != nil {
		return fmt.Errorf("read %s: %w", s.name, err)
	}
	c.parquet = io.NewSectionReader(file, 0, st.Size())
	c.Reader = c.parquet
	return nil
}

// unnamedFile creates a temporary file that disappears when it is closed.
func unnamedFile() (*os.File, error) {
	f, err := os.CreateTemp("", "sluice-input-")
	if err != nil {
		return nil, err
	}
	if err := os.Remove(f.Name()); err != nil {
		_ = f.Close() // nothing was written
		return nil, err
	}
	return f, nil
}

// keep writes what can be read only once, or only in order, to a file without a name.
func (s *source) keep(r io.Reader) (*os.File, error) {
	f, err := unnamedFile()
	if err != nil {
		return nil, fmt.Errorf("unpack %s: %w", s.name, err)
	}
	if _, err := io.Copy(f, r); err != nil {
		_ = f.Close() // it has no name
		return nil, fmt.Errorf("unpack %s: %w", s.name, err)
	}
	return f, nil
}

// unzip opens the data of an archive; done says that it is a workbook.
func (s *source) unzip(c *content, file *os.File, member string) (done bool, err error) {
	st, err := file.Stat()
	if err != nil {
		return false, fmt.Errorf("read %s: %w", s.name, err)
	}
	z, err := zip.NewReader(file, st.Size())
	if err != nil {
		return false, fmt.Errorf("read %s: %w", s.name, err)
	}
	var files []*zip.File
	var names []string
	for _, f := range z.File {
		switch base := path.Base(f.Name); {
		case f.Name == "xl/workbook.xml" || f.Name == "xl/workbook.bin":
			if strings.HasSuffix(f.Name, ".bin") {
				return false, fmt.Errorf("%s is a binary workbook (.xlsb): save it as .xlsx or CSV", s.name)
			}
			if _, err := file.Seek(0, io.SeekStart); err != nil {
				return false, fmt.Errorf("read %s: %w", s.name, err)
			}
			c.book, c.packed = file, true
			return true, nil
		case f.Name == "mimetype" || f.Name == "META-INF/manifest.xml" || f.Name == "word/document.xml":
			return false, fmt.Errorf("%s is an office document: save its table as .xlsx or CSV", s.name)
		case strings.HasSuffix(f.Name, "/") || strings.HasPrefix(f.Name, "__MACOSX/") || strings.HasPrefix(base, "."):
		case member == "" || f.Name == member || base == member:
			files, names = append(files, f), append(names, f.Name)
		}
	}
	switch {
	case len(files) == 0 && member != "":
		return false, fmt.Errorf("%s contains no file %q", s.name, member)
	case len(files) == 0:
		return false, fmt.Errorf("%s contains no files", s.name)
	case len(files) > 1:
		return false, fmt.Errorf("%s contains %d files: choose one with --member: %s", s.name, len(files), listed(names))
	}
	r, err := files[0].Open()
	if err != nil {
		return false, fmt.Errorf("read %s: %w", s.name, err)
	}
	c.Reader = r
	c.closers = append(c.closers, r.Close)
	return false, nil
}

// foreign refuses what holds no text, with the way to get some.
func foreign(name string, magic []byte) error {
	for _, f := range []struct{ magic, what string }{
		{"\xd0\xcf\x11\xe0", "a legacy Excel workbook (.xls): save it as .xlsx or CSV"},
		{"SQLite format 3\x00", "an SQLite database: export a table, for example with sqlite3 -csv -header FILE 'select * from TABLE'"},
		{"%PDF-", "a PDF document: obtain the data as CSV"},
		{"ARROW1", "an Arrow file: convert it to CSV"},
		{"Obj\x01", "an Avro file: convert it to CSV"},
		{"\x89HDF\r\n", "an HDF5 file: convert it to CSV"},
		{"7z\xbc\xaf\x27\x1c", "a 7z archive: unpack it"},
		{"Rar!", "a RAR archive: unpack it"},
	} {
		if bytes.HasPrefix(magic, []byte(f.magic)) {
			return fmt.Errorf("%s is %s", name, f.what)
		}
	}
	if len(magic) > 262 && string(magic[257:262]) == "ustar" {
		return fmt.Errorf("%s is a tar archive: unpack it, for example with tar -xf", name)
	}
	text := bytes.ToLower(bytes.TrimSpace(bytes.TrimPrefix(magic, []byte("\xef\xbb\xbf"))))
	for _, tag := range []string{"<!doctype html", "<html", "<table", "<?xml"} {
		if bytes.HasPrefix(text, []byte(tag)) {
			return fmt.Errorf("%s is a web page or XML, regardless of its extension: open it in a spreadsheet and save it as .xlsx or CSV", name)
		}
	}
	return nil
}
