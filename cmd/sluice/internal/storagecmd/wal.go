package storagecmd

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"

	"github.com/sluice-iot/sluice/cluster/snapfile"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/progress"
	"github.com/sluice-iot/sluice/internal/features/alerts/webhook"
	"github.com/sluice-iot/sluice/internal/node"
	"github.com/sluice-iot/sluice/wal"
)

// WALCmd is the command "sluice wal".
type WALCmd struct {
	Verify  walVerifyCmd  `cmd:"" help:"Check every record in a stopped node's log; fail on corruption."`
	Stat    walStatCmd    `cmd:"" help:"Show statistics for a stopped node's log."`
	Dump    walDumpCmd    `cmd:"" help:"Print the records of a stopped node's log."`
	Decrypt walDecryptCmd `cmd:"" help:"Decrypt and print a node's webhook dead letters."`
}

type walVerifyCmd struct {
	walKeys `embed:""`
	Dir     string `arg:"" type:"path" help:"Data directory of a node."`
	JSON    bool   `name:"json" help:"Print JSON."`
}

func (c *walVerifyCmd) Run() error {
	keys, err := c.keys()
	if err != nil {
		return err
	}
	rep, err := readLog(c.Dir, c.JSON, keys)
	if err != nil && len(rep.Damage) == 0 {
		return err
	}
	if c.JSON {
		err = output.JSON(output.Stdout, rep)
	} else {
		err = printReport(output.Stdout, &rep)
	}
	if n := len(rep.Damage) + len(rep.Strays); err == nil && n > 0 {
		return fmt.Errorf("log is corrupt (problems found: %d): see above for locations and remedies", n)
	}
	return err
}

func readLog(dir string, quiet bool, keys []wal.Key) (wal.Report, error) {
	p := progress.Start(quiet, "reading the log")
	defer p.Stop()
	return wal.VerifyWithProgress(dir, func(done, total int) {
		p.Set(int64(done), int64(total), fmt.Sprintf("%d of %d segments", done, total))
	}, keys...)
}

func printReport(w io.Writer, rep *wal.Report) error {
	for _, d := range rep.Damage {
		fmt.Fprintf(w, "DAMAGE %v\n", d)
	}
	for _, s := range rep.Strays {
		fmt.Fprintf(w, "DAMAGE %v\n", s)
	}
	printTorn(w, rep.Torn)
	if len(rep.Damage)+len(rep.Strays) > 0 {
		return nil
	}
	_, err := fmt.Fprintf(w, "%s: %d segments, %s records, %s live entries of %d groups: all good\n", rep.Dir, len(rep.Segments), output.Count(rep.Records), output.Count(rep.Entries), len(rep.Groups))
	return err
}

// printTorn explains an unfinished end, which is no damage.
func printTorn(w io.Writer, t *wal.Torn) {
	if t != nil {
		fmt.Fprintf(w, "incomplete write at the end of %s, byte %s: it was never acknowledged and will be truncated at the next start\n", t.Segment, output.Count(t.Offset))
	}
}

type walStatCmd struct {
	walKeys `embed:""`
	Dir     string `arg:"" type:"path" help:"Data directory of a node."`
	JSON    bool   `name:"json" help:"Print JSON."`
}

func (c *walStatCmd) Run() error {
	keys, err := c.keys()
	if err != nil {
		return err
	}
	rep, err := readLog(c.Dir, c.JSON, keys)
	if err != nil {
		return err
	}
	st := rep.Stats
	snapshots, err := snapfile.Keys(filepath.Dir(st.Dir))
	if err != nil {
		return err
	}
	if c.JSON {
		return output.JSON(output.Stdout, struct {
			wal.Stats
			Snapshots []snapfile.Keyed `json:"snapshots,omitempty"`
		}{st, snapshots})
	}
	if err := printWALStats(output.Stdout, &st); err != nil || len(snapshots) == 0 {
		return err
	}
	fmt.Fprintln(output.Stdout)
	t := output.NewTable(output.Stdout, "SNAPSHOT", "KEY")
	for _, s := range snapshots {
		t.Row(s.Snapshot, cmp.Or(s.Key, "-"))
	}
	return t.Flush()
}

func printWALStats(w io.Writer, st *wal.Stats) error {
	fmt.Fprintf(w, "log of node %s in %s\n\n", st.Node, st.Dir)
	t := output.NewTable(w, "SEGMENT", "STATE", ">SIZE", ">USED", ">LIVE", "CREATED", "KEY")
	for _, s := range st.Segments {
		created := "-"
		if s.Created.Unix() > 0 {
			created = s.Created.Format("2006-01-02T15:04:05Z")
		}
		key := s.Key
		if key == "" {
			key = "-"
		}
		t.Row(s.Name, s.State, output.Size(s.Bytes), output.Size(s.Used), output.Size(s.Live), created, key)
	}
	if err := t.Flush(); err != nil {
		return err
	}
	fmt.Fprintln(w)
	t = output.NewTable(w, ">GROUP", ">FIRST", ">LAST", ">FLOOR", ">COMMIT", ">SIZE", "NOTE")
	for _, g := range st.Groups {
		note := ""
		switch {
		case g.ID == 0:
			note = "meta group"
		case g.Hidden:
			note = "deleted by Raft, retained by the floor"
		}
		t.Row(strconv.Itoa(int(g.ID)), output.Count(g.First), output.Count(g.Last), output.Count(g.Floor), output.Count(g.Commit), output.Size(g.Bytes), note)
	}
	if err := t.Flush(); err != nil {
		return err
	}
	printTorn(w, st.Torn)
	return nil
}

type walDumpCmd struct {
	walKeys `embed:""`
	Dir     string  `arg:"" type:"path" help:"Data directory of a node."`
	Group   *uint32 `help:"Filter by Raft group: 0 is the meta group, shard s is group s+1."`
	From    uint64  `default:"0" help:"First index."`
	To      uint64  `default:"0" help:"Last index; 0 for no limit."`
	Data    bool    `help:"Also print the record data."`
}

func (c *walDumpCmd) Run() error {
	if c.To != 0 && c.To < c.From {
		return errors.New("--to must not be less than --from")
	}
	keys, err := c.keys()
	if err != nil {
		return err
	}
	out := bufio.NewWriter(output.Stdout)
	err = wal.Dump(out, c.Dir, wal.Filter{Group: c.Group, From: c.From, To: c.To, Data: c.Data}, keys...)
	return errors.Join(err, out.Flush())
}

type walDecryptCmd struct {
	walKeys `embed:""`
	File    string `arg:"" type:"path" help:"Dead letter file: webhook.dead in the data directory."`
}

func (c *walDecryptCmd) Run() error {
	keys, err := (&node.EncryptionConfig{KeyFile: c.KeyFile, Key: c.Key}).Keyring()
	if err != nil {
		return err
	}
	f, err := os.Open(c.File)
	if err != nil {
		return err
	}
	return errors.Join(webhook.DecryptDeadLetters(output.Stdout, f, keys), f.Close())
}

// walKeys are the flags of commands that read a log.
type walKeys struct {
	KeyFile string `name:"key-file" type:"path" env:"SLUICE_WAL_ENCRYPTION_KEY_FILE" help:"File containing the keys of an encrypted log; alternatively set SLUICE_WAL_ENCRYPTION_KEY."`
	Key     string `name:"key" hidden:"" env:"SLUICE_WAL_ENCRYPTION_KEY" help:"Encryption keys, comma-separated."`
}

func (k *walKeys) keys() ([]wal.Key, error) {
	return (&node.EncryptionConfig{KeyFile: k.KeyFile, Key: k.Key}).Keys()
}
