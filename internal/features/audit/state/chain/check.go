package chain

import (
	"bufio"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
)

// lineBytesMax is more than a line ever has.
const lineBytesMax = 2 * BodyBytesMax

// Check finds out whether exported lines are whole: whether each record names the hash of the one before it. Files that
// follow each other are read one after the other.
type Check struct {
	Found  map[string]*Found // by log
	Breaks []string          // what is wrong, with its place
}

// Found is what the files have of a log.
type Found struct {
	First, Last uint64
	Before      string            // hash before the first record
	Hash        string            // of the last one
	hashes      map[uint64]string // to recognise lines that come twice
}

// Read checks a file. An error is about reading it, not about its lines.
func (c *Check) Read(name string, from io.Reader) error {
	if c.Found == nil {
		c.Found = map[string]*Found{}
	}
	in := bufio.NewReaderSize(from, 64<<10)
	for n := 1; ; n++ {
		line, err := readLine(in)
		if errors.Is(err, io.EOF) && len(line) == 0 {
			return nil
		}
		if err != nil && !errors.Is(err, io.EOF) {
			return fmt.Errorf("read %s: %w", name, err)
		}
		if wrong := c.line(line); wrong != "" {
			c.Breaks = append(c.Breaks, fmt.Sprintf("%s, line %d: %s", name, n, wrong))
		}
		if err != nil {
			c.Breaks = append(c.Breaks, fmt.Sprintf("%s, line %d: the last line is incomplete: the file is truncated or still being written", name, n))
			return nil
		}
	}
}

// readLine returns a line without its end, with io.EOF if it has none.
func readLine(in *bufio.Reader) (line []byte, err error) {
	for {
		part, err := in.ReadSlice('\n')
		line = append(line, part...)
		switch {
		case len(line) > lineBytesMax:
			return nil, errors.New("a line is too long for a record")
		case err == nil:
			return line[:len(line)-1], nil
		case !errors.Is(err, bufio.ErrBufferFull):
			return line, err
		}
	}
}

func (c *Check) line(line []byte) (wrong string) {
	var r struct {
		Chain struct {
			Log  string `json:"log"`
			Seq  uint64 `json:"seq"`
			Prev string `json:"prev"`
		} `json:"chain"`
	}
	if err := json.Unmarshal(line, &r); err != nil || r.Chain.Seq == 0 {
		return "not an audit log record"
	}
	seq, prev, hash := r.Chain.Seq, r.Chain.Prev, Hash(sha256.Sum256(line)).String()
	f := c.Found[r.Chain.Log]
	if f == nil {
		f = &Found{First: seq, Last: seq, Before: prev, Hash: hash, hashes: map[uint64]string{seq: hash}}
		c.Found[r.Chain.Log] = f
		return ""
	}
	log := r.Chain.Log
	if known, ok := f.hashes[seq]; ok && known == hash {
		return "" // an export that was interrupted repeats itself
	} else if ok {
		return fmt.Sprintf("%s record %d appears twice with different content", log, seq)
	}
	switch {
	case seq < f.Last:
		wrong = fmt.Sprintf("%s record %d comes after %d: the order has changed", log, seq, f.Last)
	case seq == f.Last+2:
		wrong = fmt.Sprintf("%s record %d is missing", log, f.Last+1)
	case seq > f.Last+1:
		wrong = fmt.Sprintf("%s records %d to %d are missing", log, f.Last+1, seq-1)
	case prev != f.Hash:
		wrong = fmt.Sprintf("%s record %d was changed: its hash is %s, but record %d expects %s", log, f.Last, f.Hash, seq, prev)
	}
	f.hashes[seq] = hash
	if seq > f.Last {
		f.Last, f.Hash = seq, hash
	}
	return wrong
}
