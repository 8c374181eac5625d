package httpapi

import (
	"context"
	"errors"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/sluice-iot/sluice/telemetry"
)

// headerAfterWrite says what the parameter after_write says.
const headerAfterWrite = "Sluice-After-Write"

// AfterWrite reads what the answer must include.
func (s *Server) AfterWrite(p *Params) []telemetry.Write {
	token := p.Query.Get("after_write")
	if token == "" {
		token = p.Header(headerAfterWrite)
	}
	if token == "" {
		return nil
	}
	cluster := s.deps.Cluster.ClusterID()
	writes, err := telemetry.ParseWriteToken(cluster, token)
	if cluster == "" && errors.Is(err, telemetry.ErrOtherCluster) {
		p.starting = true
	} else if err != nil {
		p.Problemf("after_write: %v", err)
	}
	return writes
}

// Await waits for nothing without writes.
func (s *Server) Await(ctx context.Context, device string, writes []telemetry.Write) error {
	if len(writes) == 0 {
		return nil
	}
	return s.deps.Cluster.Await(ctx, device, writes)
}

// AfterWriteParam describes the parameter with which a read awaits earlier writes.
func AfterWriteParam() *huma.Param {
	return QueryParam("after_write", "token of a write that the response must include; also accepted as header "+headerAfterWrite, StringSchema())
}

// RowsBufferBytes is the size of the parts of a streamed response.
const RowsBufferBytes = 32 << 10 // of text collected before it is sent

// readsWait is how long a query waits for one of Config.ReadsMax places.
const readsWait = 5 * time.Second

// BeginRead waits for a place, and for the writes that the answer has to include. It comes behind all other parameters.
func (s *Server) BeginRead(ctx context.Context, p *Params, device string) (release func(), err error) {
	writes := s.AfterWrite(p)
	if err := p.Err(); err != nil {
		return nil, err
	}
	if release, err = s.AcquireRead(ctx); err != nil {
		return nil, err
	}
	if err := s.Await(ctx, device, writes); err != nil {
		release()
		return nil, err
	}
	return release, nil
}

// AcquireRead waits for a place among the queries that hold a page in memory.
func (s *Server) AcquireRead(ctx context.Context) (release func(), err error) {
	wait, cancel := context.WithTimeout(ctx, readsWait)
	defer cancel()
	if err := s.reads.Acquire(wait, 1); err != nil {
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		return nil, &UnavailableError{Reason: "too many concurrent queries"}
	}
	return func() { s.reads.Release(1) }, nil
}
