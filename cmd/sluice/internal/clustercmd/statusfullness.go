package clustercmd

import (
	"fmt"
	"io"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
)

func printTolerance(w io.Writer, st *v1.Status) {
	if risk := st.WriteRisk(); risk != "" {
		fmt.Fprintln(w, "WARNING:", risk)
	}
}

// printResources prints the stored data, and the disk and memory of each node that reports them.
func printResources(w io.Writer, st *v1.Status) {
	if st.Storage == nil {
		return
	}
	fmt.Fprintf(w, "\nstored %s; %s\n", storedText(st), retentionText(st.Storage))
	for i := range st.Nodes {
		if r := st.Nodes[i].Resources; r != nil {
			fmt.Fprintf(w, "usage %s  disk %s; memory %s\n", st.Nodes[i].ID, diskText(r), memoryText(r))
		}
	}
}

func storedText(st *v1.Status) string {
	switch {
	case st.Storage.Bytes == nil:
		return "size unknown"
	case st.Store == "postgres":
		return output.Size(*st.Storage.Bytes) + " in the database"
	}
	return output.Size(*st.Storage.Bytes) + " in Parquet files, including replicas"
}

func retentionText(s *v1.Storage) string {
	text := "retention " + s.Retention
	if s.RetentionRules > 0 {
		text += fmt.Sprintf(", retention rules: %d", s.RetentionRules)
	}
	return text
}

func diskText(r *v1.NodeResources) string {
	if r.DiskBytes == 0 {
		return "unknown"
	}
	return fmt.Sprintf("%.0f %% full, %s free", 100*r.DiskShare(), output.Size(r.DiskFreeBytes))
}

func memoryText(r *v1.NodeResources) string {
	if r.MemoryLimit == 0 {
		return output.Size(r.MemoryBytes)
	}
	return fmt.Sprintf("%s of %s (%.0f %%)", output.Size(r.MemoryBytes), output.Size(r.MemoryLimit), 100*r.MemoryShare())
}
