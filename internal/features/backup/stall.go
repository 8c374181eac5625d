package backup

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/sluice-iot/sluice/api/v1/transfer"
)

// stallTimeout is how long a node may send nothing. It is longer than every timeout of the node itself, whose errors say more.
const stallTimeout = 2 * time.Minute

var errStalled = fmt.Errorf("the node has sent nothing for %v", stallTimeout)

// timeoutSource fails requests to a node that freezes in the middle of a response. Its connection stays open, so a series would
// otherwise wait for ever, without an error.
type timeoutSource struct{ Source }

func withTimeout[T any](ctx context.Context, ask func(context.Context) (T, error)) (T, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, stallTimeout, errStalled)
	defer cancel()
	answer, err := ask(ctx)
	if err != nil && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	return answer, err
}

func (s timeoutSource) BackupDescription(ctx context.Context, known uint64) (transfer.Description, error) {
	return withTimeout(ctx, func(ctx context.Context) (transfer.Description, error) { return s.Source.BackupDescription(ctx, known) })
}

func (s timeoutSource) BackupLog(ctx context.Context, q transfer.LogRequest) (transfer.Log, error) {
	return withTimeout(ctx, func(ctx context.Context) (transfer.Log, error) { return s.Source.BackupLog(ctx, q) })
}

func (s timeoutSource) BackupSnapshot(ctx context.Context, of transfer.Source) (io.ReadCloser, error) {
	return withReadTimeout(s.Source.BackupSnapshot(ctx, of))
}

func (s timeoutSource) BackupFiles(ctx context.Context, of transfer.Source, r transfer.Range) (io.ReadCloser, error) {
	return withReadTimeout(s.Source.BackupFiles(ctx, of, r))
}

func (s timeoutSource) BackupFirmware(ctx context.Context, sha256 string) (io.ReadCloser, error) {
	return withReadTimeout(s.Source.BackupFirmware(ctx, sha256))
}

func withReadTimeout(body io.ReadCloser, err error) (io.ReadCloser, error) {
	if err != nil {
		return nil, err
	}
	return timeoutBody{body}, nil
}

// timeoutBody closes a stream when one read takes too long.
type timeoutBody struct{ io.ReadCloser }

func (b timeoutBody) Read(p []byte) (int, error) {
	timer := time.AfterFunc(stallTimeout, func() { _ = b.Close() }) // the read reports it
	n, err := b.ReadCloser.Read(p)
	if !timer.Stop() {
		err = errStalled
	}
	return n, err
}
