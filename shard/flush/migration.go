package flush

// Migration is the state of a move from the embedded store to a database. Its methods do not block.
type Migration interface {
	// HoldsFlushes reports whether leaders must not begin a flush.
	HoldsFlushes() bool
	// Switched reports whether the database has every range that the log has decided for the files.
	Switched() bool
}

func (n *Node) held() bool { return n.cfg.Migration != nil && n.cfg.Migration.HoldsFlushes() }

// Deciding reports whether a leader may be proposing a flush to the embedded store. If it returns false while flushes are held,
// none is proposed until they are released.
func (n *Node) Deciding() bool { return n.deciding.Load() > 0 }

// SettleMigrated marks the ranges that were decided for the files as stored. A replica with a database meets them when it
// replays its log, and would otherwise wait for the next flush, which an idle shard never makes.
func (f *Flusher) SettleMigrated() {
	if m := f.node.cfg.Migration; m != nil && f.node.shared != nil {
		if p := f.machine.Progress(); p.Decided > 0 && m.Switched() {
			f.machine.Stored(p.Watermarks.Low())
		}
	}
}
