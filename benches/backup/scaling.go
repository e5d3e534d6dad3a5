// How a recovery's cost grows: with the length of the WAL, the distance of the store, and the number of objects.
package main

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// Each of the short measurements is the median of so many runs.
const runs = 5

func measureScaling() {
	longerWAL()
	distantStore()
	manyDeltas()
	longListing()
}

func ratio(name string, one, other float64, unit string) {
	fmt.Printf("%-62s%6.2f  (%.2f ÷ %.2f %s)\n", name, one/other, one, other, unit)
}

// Exports a moment, and checks its revision.
func export(store string, revision int64, flags ...string) cost {
	check(os.RemoveAll(path("exported.db")))
	return runAndExpect(fmt.Sprintf("Recovered revision %d.", revision), "etcd-warden",
		append([]string{"backup", "export", store, path("exported.db")}, flags...)...)
}

// Measures two things in turns, and returns the median of each.
func compare(one, other func() time.Duration) (float64, float64) {
	var ones, others []time.Duration
	for range runs {
		ones, others = append(ones, one()), append(others, other())
	}
	slices.Sort(ones)
	slices.Sort(others)
	return ones[runs/2].Seconds(), others[runs/2].Seconds()
}

// Backs up a new etcd while `write` runs. Returns its last revision.
func backUp(write func(*clientv3.Client)) int64 {
	check(os.RemoveAll(path("data")))
	check(os.RemoveAll(path("store")))
	etcd, client := startEtcd("data", first, "--unsafe-no-fsync", "--snapshot-count", "1000", "--max-wals", "0")
	backup, _ := startBackup()
	write(client)
	check(backup.Process.Signal(syscall.SIGTERM))
	wait(backup, time.Now())
	revision := revisionOf(client)
	stop(etcd, client)
	return revision
}

// A small database whose keys are overwritten and compacted: 100 MB of WAL, and 1 GB.
func longerWAL() {
	const puts, size = 10_000, 100_000
	var tenth int64
	var tenthIndex uint64
	last := backUp(func(client *clientv3.Client) {
		for number := range puts {
			answer, err := client.Put(context.Background(), key(number%200), value(number%7, size))
			check(err)
			if number%200 == 199 {
				_, err = client.Compact(context.Background(), answer.Header.Revision-1, clientv3.WithCompactPhysical())
				check(err)
			}
			if number+1 == puts/10 {
				status, err := client.Status(context.Background(), client.Endpoints()[0])
				check(err)
				tenth, tenthIndex = answer.Header.Revision, status.RaftAppliedIndex
			}
		}
	})
	short, long := export(path("store"), tenth, fmt.Sprint("--before=", tenthIndex+1)), export(path("store"), last)
	ratio("CPU, 1 GB of WAL ÷ 100 MB", long.cpu.Seconds(), short.cpu.Seconds(), "s")
	ratio("memory of the largest process, the same", float64(long.memory>>20), float64(short.memory>>20), "MB")
}

// 170 small parts, as an hour has them.
func distantStore() {
	const parts, each = 170, 20
	last := backUp(func(client *clientv3.Client) {
		write(client, parts*each, func(number int) (string, string) { return key(number), value(number, small) })
	})
	splitParts(each)
	check(os.Mkdir(path("credentials"), 0o700))
	for _, name := range []string{"accessKeyID", "secretAccessKey", "region"} {
		check(os.WriteFile(path("credentials/"+name), []byte("made-up"), 0o600))
	}
	from := func(delay time.Duration) func() time.Duration {
		return func() time.Duration {
			server := httptest.NewServer(serveS3(delay))
			defer server.Close()
			return export("s3://store", last, "--credentials", path("credentials"), "--endpoint-url", server.URL).time
		}
	}
	far, near := compare(from(100*time.Millisecond), from(0))
	ratio("time, from a store 100 ms away ÷ a near one", far, near, "s")
}

// Rewrites the WAL in the store as parts of so many entries. docs/backup-format.md describes them.
func splitParts(entries uint64) {
	files, err := filepath.Glob(path("store/warden/*/log/*.gz"))
	check(err)
	for _, file := range files {
		var next, last, until uint64
		_, err := fmt.Sscanf(strings.ReplaceAll(filepath.Base(file), "-", " "), "%d %d %d.gz", &next, &last, &until)
		check(err)
		compressed, err := os.ReadFile(file)
		check(err)
		check(os.Remove(file))
		reader, err := gzip.NewReader(bytes.NewReader(compressed))
		check(err)
		rest, err := io.ReadAll(reader)
		check(err)
		// Returns the next message with its length, and whether it is an entry.
		take := func() ([]byte, bool) {
			length, start := binary.Uvarint(rest)
			message := rest[:start+int(length)]
			rest = rest[len(message):]
			return message, message[start] == 0x0a
		}
		header, _ := take()
		for len(rest) > 0 {
			part, count := slices.Clone(header), uint64(0)
			for count < entries && len(rest) > 0 {
				record, isEntry := take()
				part = append(part, record...)
				if isEntry {
					count++
				}
			}
			writeGzip(filepath.Join(filepath.Dir(file), fmt.Sprintf("%016d-%016d-%d.gz", next, next+count-1, until)), part)
			next += count
		}
	}
}

func writeGzip(file string, content []byte) {
	var compressed bytes.Buffer
	writer := gzip.NewWriter(&compressed)
	_, err := writer.Write(content)
	check(err)
	check(writer.Close())
	check(os.MkdirAll(filepath.Dir(file), 0o700))
	check(os.WriteFile(file, compressed.Bytes(), 0o600))
}

// Lists and reads the store as S3 does, after a delay.
func serveS3(delay time.Duration) http.HandlerFunc {
	return func(answer http.ResponseWriter, request *http.Request) {
		time.Sleep(delay)
		if !request.URL.Query().Has("list-type") {
			answer.Header().Set("ETag", `"0"`)
			http.ServeFile(answer, request, path(request.URL.Path))
			return
		}
		fmt.Fprint(answer, "<ListBucketResult>")
		prefix := strings.TrimSuffix(request.URL.Query().Get("prefix"), "/")
		check(fs.WalkDir(os.DirFS(path("store")), prefix, func(name string, entry fs.DirEntry, err error) error {
			if err != nil || entry.IsDir() {
				return err
			}
			info, err := entry.Info()
			check(err)
			_, err = fmt.Fprintf(answer, "<Contents><Key>%s</Key><Size>%d</Size><LastModified>%s</LastModified></Contents>",
				name, info.Size(), info.ModTime().UTC().Format(time.RFC3339))
			return err
		}))
		fmt.Fprint(answer, "</ListBucketResult>")
	}
}

// The same 100 changes in the format of etcd-backup-restore: each in a delta of its own, and all in one.
func manyDeltas() {
	const changes = 100
	check(os.RemoveAll(path("data")))
	etcd, client := startEtcd("data", first)
	run("etcdctl", "--endpoints", first+":2379", "snapshot", "save", path("empty.db"))
	stop(etcd, client)
	snapshot, err := os.ReadFile(path("empty.db"))
	check(err)
	now := time.Now()
	withDeltasOf := func(size int) func() time.Duration {
		store := path(fmt.Sprint("druid-", size))
		writeGzip(fmt.Sprintf("%s/v2/Full-00000000-00000001-%d.gz", store, now.Unix()), snapshot)
		for from := 2; from < changes+2; from += size {
			var events []any
			for revision := from; revision < from+size; revision++ {
				pair := map[string]any{"key": []byte(key(revision)), "value": []byte("x"), "mod_revision": revision}
				events = append(events, map[string]any{"etcdEvent": map[string]any{"kv": pair}, "time": now})
			}
			text, err := json.Marshal(events)
			check(err)
			sum := sha256.Sum256(text)
			writeGzip(fmt.Sprintf("%s/v2/Incr-%08d-%08d-%d.gz", store, from, from+size-1, now.Unix()), append(text, sum[:]...))
		}
		return func() time.Duration { return export(store, changes+1).time }
	}
	many, one := compare(withDeltasOf(1), withDeltasOf(changes))
	ratio("time, 100 deltas of etcd-druid ÷ one with the same changes", many, one, "s")
}

// An idle cluster has a snapshot a day, and a part every five minutes.
func longListing() {
	ofDays := func(days int64) func() time.Duration {
		store := path(fmt.Sprint("idle-", days))
		touch := func(format string, values ...any) {
			file := filepath.Join(store, fmt.Sprintf(format, values...))
			check(os.MkdirAll(filepath.Dir(file), 0o700))
			check(os.WriteFile(file, nil, 0o600))
		}
		for second := int64(0); second < days*86400; second += 300 {
			if second%86400 == 0 {
				touch("v2/Full-00000000-00000001-%d.gz", second)
				touch("warden/7/full/5-5-1-%d.json", second)
			}
			touch("warden/7/log/%016d-%016d-%d.gz", 6, 5, second*1000)
		}
		return func() time.Duration { return run("etcd-warden", "backup", "list", store).cpu }
	}
	long, short := compare(ofDays(90), ofDays(9))
	ratio("CPU for list, 90 days ÷ 9 days", long, short, "s")
}
