package userfile

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/md5"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strings"
)

// `emqx ctl data export` writes a gzipped tar file with one Mnesia backup per table. A backup is an Erlang disk_log: a header,
// then items of a size, a magic number, an MD5 sum if they are large, and a term. Each record is one term.
const (
	usersTable     = "emqx_authn_mnesia"
	logHeader      = "\x01\x02\x03\x04"
	logHeaderBytes = 8
	itemMagic      = "bWLA"
	summedBytesMin = 65528

	tableBytesMax = 1 << 30 // several million users
)

var errBackup = errors.New("the table of users in the EMQX backup is damaged or has an unknown format")

// isBackup recognizes an archive by its first directory.
func isBackup(head []byte) bool {
	in, err := gzip.NewReader(bytes.NewReader(head))
	if err != nil {
		return false
	}
	entry, err := tar.NewReader(in).Next()
	return err == nil && strings.Contains(entry.Name, "emqx-export")
}

func readBackup(data []byte) ([]emqxUser, error) {
	in, err := gzip.NewReader(bytes.NewReader(data))
	if err != nil {
		return nil, fmt.Errorf("read EMQX backup: %w", err)
	}
	archive := tar.NewReader(in)
	for {
		entry, err := archive.Next()
		if err == io.EOF {
			return nil, fmt.Errorf("the EMQX backup has no table %s", usersTable)
		}
		if err != nil {
			return nil, fmt.Errorf("read EMQX backup: %w", err)
		}
		if !strings.HasSuffix(entry.Name, "/mnesia/"+usersTable) {
			continue
		}
		table, err := io.ReadAll(io.LimitReader(archive, tableBytesMax))
		if err == nil {
			_, err = io.Copy(io.Discard, in) // verifies the checksum
		}
		if err != nil {
			return nil, fmt.Errorf("read EMQX backup: %w", err)
		}
		return readTable(table)
	}
}

func readTable(table []byte) (users []emqxUser, err error) {
	log := &terms{rest: table}
	if !bytes.HasPrefix(log.take(logHeaderBytes), []byte(logHeader)) {
		return nil, errBackup
	}
	for len(log.rest) > 0 {
		size := log.number(4)
		if string(log.take(len(itemMagic))) != itemMagic {
			return nil, errBackup
		}
		if size >= summedBytesMin {
			log.take(md5.Size)
		}
		item := &terms{rest: log.take(size)}
		if item.number(1) != termVersion {
			return nil, errBackup
		}
		record, _ := item.read(0).([]any)
		if len(record) == 0 || record[0] != atom(usersTable) { // the header or the schema
			continue
		}
		if item.failed {
			return nil, errBackup
		}
		users = append(users, userOf(record, len(users)+1))
	}
	return users, nil
}

// userOf reads {TABLE, {GROUP, USER}, HASH, SALT, SUPERUSER}.
func userOf(record []any, number int) emqxUser {
	u := emqxUser{where: fmt.Sprintf("record %d", number), problem: errors.New("the record has an unknown format")}
	if len(record) != 5 {
		return u
	}
	key, _ := record[1].([]any)
	if len(key) != 2 {
		return u
	}
	u.problem = nil
	u.Hash, _ = record[2].(string)
	u.Salt, _ = record[3].(string)
	u.Superuser = record[4]
	if group := fmt.Sprint(key[0]); group != "mqtt:global" {
		u.problem = fmt.Errorf("user %.130q belongs to the listener or gateway %.80q, not to all of MQTT", key[1], group)
		return u
	}
	u.ID, _ = key[1].(string)
	return u
}

// Tags of Erlang's external term format.
const (
	termVersion  = 131
	tagAtom      = 100
	tagTuple     = 104
	tagBinary    = 109
	tagSmallAtom = 115
	tagUTF8      = 118
	tagSmallUTF8 = 119

	termDepthMax = 2
)

type atom string

// terms decodes the atoms, binaries and tuples of a user's record. Any other term sets failed.
type terms struct {
	rest   []byte
	failed bool
}

func (t *terms) take(n int) []byte {
	if t.failed || n < 0 || n > len(t.rest) {
		t.failed = true
		t.rest = nil
		return nil
	}
	b := t.rest[:n]
	t.rest = t.rest[n:]
	return b
}

// number reads a big-endian integer of up to 4 bytes.
func (t *terms) number(size int) int {
	var b [4]byte
	copy(b[len(b)-size:], t.take(size))
	return int(binary.BigEndian.Uint32(b[:]))
}

func (t *terms) read(depth int) any {
	switch tag := t.number(1); {
	case tag == tagAtom, tag == tagUTF8:
		return atom(t.take(t.number(2)))
	case tag == tagSmallAtom, tag == tagSmallUTF8:
		return atom(t.take(t.number(1)))
	case tag == tagBinary:
		return string(t.take(t.number(4)))
	case tag == tagTuple && depth < termDepthMax:
		var tuple []any
		for n := t.number(1); n > 0 && !t.failed; n-- {
			tuple = append(tuple, t.read(depth+1))
		}
		return tuple
	}
	t.failed = true
	return nil
}
