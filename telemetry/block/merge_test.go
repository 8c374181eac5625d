package block

import (
	"fmt"
	"reflect"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/sluice-iot/sluice/telemetry"
)

func encodeAs(t tester, h Header, messages []telemetry.Message) []byte {
	b := NewBuilder()
	for i := range messages {
		b.Add(&messages[i])
	}
	data, err := b.Append(nil, h)
	if err != nil {
		t.Fatalf("%v", err)
	}
	return data
}

func TestMergedBlockHasTheMessagesAndIdentitiesOfItsParts(t *testing.T) {
	m := NewMerger()
	var d Block
	rapid.Check(t, func(t *rapid.T) {
		var blocks [][]byte
		var parts []Part
		var want []telemetry.Message
		for i := range rapid.IntRange(1, 5).Draw(t, "parts") {
			h := Header{Shard: 7, Origin: fmt.Sprint("n", i), Epoch: rapid.Uint64().Draw(t, "epoch"), Seq: rapid.Uint64().Draw(t, "seq")}
			messages := rapid.SliceOfN(rapid.Custom(drawMessage), 0, 8).Draw(t, "messages")
			parts = append(parts, Part{h.Origin, h.Epoch, h.Seq, Range{uint32(len(want)), uint32(len(want) + len(messages))}})
			blocks, want = append(blocks, encodeAs(t, h, messages)), append(want, messages...)
		}
		data, err := m.Merge([]byte("prefix"), blocks)
		if err == nil {
			err = d.Decode(data[len("prefix"):])
		}
		if err != nil || d.Shard != 7 || len(d.Messages) != len(want) || !slices.Equal(d.Parts, parts) {
			t.Fatalf("shard %d, %d messages, parts %v, error %v; want %d messages, parts %v", d.Shard, len(d.Messages), d.Parts, err, len(want), parts)
		}
		for i := range want {
			var got telemetry.Message
			if d.Message(i, &got); !reflect.DeepEqual(plain(got), plain(want[i])) {
				t.Fatalf("message %d:\n got %+v\nwant %+v", i, got, want[i])
			}
		}
	})
}

func TestMergeRejectsUnsuitableBlocksAndStaysUsable(t *testing.T) {
	m, messages := NewMerger(), generate(2, sectionThree, 1)
	good := encodeAs(t, Header{Shard: 1}, messages)
	want, err := m.Merge(nil, [][]byte{good, good})
	if err != nil {
		t.Fatal(err)
	}
	for name, blocks := range map[string][][]byte{
		"none":            nil,
		"too many":        slices.Repeat([][]byte{good}, PartsMax+1),
		"truncated":       {good, good[:len(good)-1]},
		"merged":          {good, want},
		"other shard":     {good, encodeAs(t, Header{Shard: 2}, messages)},
		"other namespace": {good, encodeAs(t, Header{Shard: 1, Namespace: 1}, messages)},
		"too large":       {good, encodeAs(t, Header{Shard: 1}, make([]telemetry.Message, MessagesMax))},
	} {
		if _, err := m.Merge(nil, blocks); err == nil {
			t.Errorf("%s: no error", name)
		}
		if got, err := m.Merge(nil, [][]byte{good, good}); err != nil || !slices.Equal(got, want) {
			t.Errorf("after %s: %x, %v; want %x", name, got, err, want)
		}
	}
}
