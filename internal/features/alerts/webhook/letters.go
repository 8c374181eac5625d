package webhook

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/atrest"
)

// deadLetter is a line of the file.
type deadLetter struct {
	Time   time.Time `json:"time"`
	Reason string    `json:"reason"`
	Event  Event     `json:"event"`
}

// encryptedLetter is a line of the file on a node that encrypts.
type encryptedLetter struct {
	Encrypted []byte `json:"encrypted"`
}

// DecryptDeadLetters copies a file of dead letters, with its encrypted lines decrypted.
func DecryptDeadLetters(w io.Writer, file io.Reader, keys *atrest.Keyring) error {
	lines := bufio.NewScanner(file)
	lines.Buffer(nil, deadBytesMax)
	for n := 1; lines.Scan(); n++ {
		line := lines.Bytes()
		var sealed encryptedLetter
		if json.Unmarshal(line, &sealed) == nil && sealed.Encrypted != nil {
			var err error
			if line, err = keys.Open(sealed.Encrypted); err != nil {
				return fmt.Errorf("line %d: %w", n, err)
			}
		}
		if _, err := fmt.Fprintf(w, "%s\n", line); err != nil {
			return err
		}
	}
	return lines.Err()
}

// letters is the file of dead letters, and what went there since it was last moved away.
type letters struct {
	path string
	keys *atrest.Keyring

	mu    sync.Mutex
	count int
	last  deadLetter
	lost  error // why the latest that is not even there is not
}

// put makes a dead letter durable.
func (l *letters) put(d *deadLetter) error {
	err := l.write(d)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.last = *d
	l.count++
	if err != nil {
		l.lost = err
	}
	return err
}

func (l *letters) write(d *deadLetter) error {
	line, err := json.Marshal(d)
	if err == nil && l.keys.Current() != "" {
		var sealed encryptedLetter
		if sealed.Encrypted, err = l.keys.Seal(line); err == nil {
			line, err = json.Marshal(sealed)
		}
	}
	if err != nil {
		return fmt.Errorf("encode dead letter: %w", err)
	}
	f, err := os.OpenFile(l.path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return fmt.Errorf("open dead letters: %w", err)
	}
	if st, err := f.Stat(); err == nil && st.Size() > deadBytesMax {
		return errors.Join(fmt.Errorf("%s is full (%d bytes): move it elsewhere", l.path, st.Size()), f.Close())
	}
	_, err = f.Write(append(line, '\n'))
	if err == nil {
		err = f.Sync()
	}
	if err := errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("write dead letter: %w", err)
	}
	return nil
}

// given is how many events were given up, and the last one; none once somebody has moved
// the file away.
func (l *letters) given() (n int, last deadLetter, lost error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, err := os.Stat(l.path); errors.Is(err, fs.ErrNotExist) && l.lost == nil {
		l.count = 0
	}
	return l.count, l.last, l.lost
}
