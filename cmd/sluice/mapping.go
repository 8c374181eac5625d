package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/mapping"
)

type mappingCmd struct {
	List     mappingListCmd     `cmd:"" role:"viewer" help:"List the mappings of the cluster, or those that are ready to use."`
	Show     mappingShowCmd     `cmd:"" role:"viewer" help:"Print the rules of a mapping."`
	Set      mappingSetCmd      `cmd:"" role:"operator" help:"Read messages by the rules of a file, or of a ready mapping, on all nodes."`
	Remove   mappingRemoveCmd   `cmd:"" role:"operator" help:"Remove mappings."`
	Test     mappingTestCmd     `cmd:"" help:"Show what rules make of recorded messages, without a cluster."`
	Discover mappingDiscoverCmd `cmd:"" help:"Write rules from what devices have told Home Assistant about themselves."`
}

type mappingListCmd struct {
	apiFlag
	Ready bool `help:"Those that come with this program."`
}

func (c *mappingListCmd) Run(ctx context.Context) error {
	if c.Ready {
		for _, name := range mapping.ReadyNames() {
			fmt.Fprintln(stdout, name)
		}
		return nil
	}
	return c.with(func(cl *client.Client) error {
		list, err := cl.Mappings(ctx)
		if err != nil {
			return err
		}
		t := newTable(stdout, "MAPPING", "RULES", "TOPICS")
		for _, m := range list {
			t.row(m.Name, fmt.Sprint(len(m.Topics)), excerpt([]byte(strings.Join(m.Topics, " "))))
		}
		return t.flush()
	})
}

type mappingShowCmd struct {
	apiFlag
	Name  string `arg:"" help:"Name of the mapping."`
	Ready bool   `help:"The one that comes with this program."`
}

func (c *mappingShowCmd) Run(ctx context.Context) error {
	if c.Ready {
		text, err := mapping.Ready(c.Name)
		if err == nil {
			_, err = io.WriteString(exactOut(), text)
		}
		return err
	}
	return c.with(func(cl *client.Client) error {
		text, err := cl.Mapping(ctx, c.Name)
		if err == nil {
			_, err = exactOut().Write(text)
		}
		return err
	})
}

// rulesFlag names the rules that a command is about.
type rulesFlag struct {
	Rules string   `xor:"rules" placeholder:"FILE" help:"File with the rules (YAML); - is standard input."`
	Ready []string `xor:"rules" placeholder:"NAME" help:"Mappings that come with this program, see list --ready."`
}

// texts are the rules by the names of their mappings.
func (c *rulesFlag) texts(name string) (map[string]string, error) {
	if len(c.Ready) == 0 {
		if c.Rules == "" {
			return nil, errors.New("no rules are given: use --rules FILE or --ready NAME")
		}
		text, err := readAll(c.Rules)
		if name == "" {
			name = strings.TrimSuffix(filepath.Base(c.Rules), filepath.Ext(c.Rules))
		}
		return map[string]string{name: string(text)}, err
	}
	texts := map[string]string{}
	for _, ready := range c.Ready {
		text, err := mapping.Ready(ready)
		if err != nil {
			return nil, err
		}
		texts[ready] = text
	}
	return texts, nil
}

type mappingSetCmd struct {
	apiFlag
	rulesFlag
	Name string `arg:"" optional:"" help:"Name of the mapping; that of the file unless it is given."`
}

func (c *mappingSetCmd) Run(ctx context.Context) error {
	if c.Name != "" && len(c.Ready) > 0 {
		return errors.New("a ready mapping has its name: leave the other one out, or save it with show --ready and set that file")
	}
	texts, err := c.texts(c.Name)
	if err != nil {
		return err
	}
	return c.with(func(cl *client.Client) error {
		for name, text := range texts {
			if err := cl.PutMapping(ctx, name, []byte(text)); err != nil {
				return err
			}
			fmt.Fprintf(stdout, "mapping %s: %d rules in force\n", name, len(mapping.Topics(text)))
		}
		return nil
	})
}

type mappingRemoveCmd struct {
	apiFlag
	Name []string `arg:"" help:"Names of the mappings."`
}

func (c *mappingRemoveCmd) Run(ctx context.Context) error {
	return c.with(func(cl *client.Client) error {
		for _, name := range c.Name {
			if err := cl.RemoveMapping(ctx, name); err != nil {
				return err
			}
			fmt.Fprintln(stdout, name, "removed")
		}
		return nil
	})
}

type mappingTestCmd struct {
	rulesFlag
	Messages string `default:"-" placeholder:"FILE" help:"Recorded messages, as mosquitto_sub -v or -F %j writes them; - is standard input."`
	JSON     bool   `name:"json" help:"Print the telemetry alone, one message a line, in the form that import and the API take."`
}

func (c *mappingTestCmd) Run(context.Context) error {
	texts, err := c.texts("")
	if err != nil {
		return err
	}
	m := mapping.New(nil)
	if err := m.Set(texts); err != nil {
		return err
	}
	in := io.ReadCloser(os.Stdin)
	if c.Messages != "-" {
		if in, err = os.Open(c.Messages); err != nil {
			return fmt.Errorf("read recorded messages: %w", err)
		}
		defer in.Close()
	}
	return c.explain(stdout, m, in)
}

func (c *mappingTestCmd) explain(w io.Writer, m *mapping.Mapper, in io.Reader) error {
	var messages, ruled, telemetry, quarantined int
	for msg, err := range mapping.Recording(in, time.Now().UnixMicro()) {
		if err != nil {
			return err
		}
		e := m.Explain(msg)
		messages++
		if e.Rule != "" {
			ruled++
		}
		if e.Reason != "" {
			quarantined++
		}
		telemetry += len(e.Messages)
		if c.JSON {
			gjson.ParseBytes(e.Payload).ForEach(func(_, one gjson.Result) bool {
				_, err = fmt.Fprintln(w, one.Raw)
				return err == nil
			})
		} else {
			err = e.Write(w)
		}
		if err != nil {
			return fmt.Errorf("write output: %w", err)
		}
	}
	fmt.Fprintf(stderr, "%d messages, %d on topics with a rule: %d messages of telemetry, %d payloads for the quarantine\n", messages, ruled, telemetry, quarantined)
	return nil
}
