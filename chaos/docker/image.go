package docker

import (
	"archive/tar"
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"

	"github.com/quorumlock/redlock/internal/padding"
)

const (
	// LocalImage is the tag of the image that EnsureImage makes.
	LocalImage = "redlock-redis:local"
	// contentLabel tells an image that was made of other files, or in another
	// way, from what would be made now.
	contentLabel = "io.quorumlock.redlock.content"
	binDir       = "/usr/local/bin"
	// redisUser owns /data, as in the official images: nothing in the container
	// needs root, and a volume can be moved between the images.
	redisUser = 999
)

// EnsureImage returns the image that fleets run, and sees to it that the daemon
// has it: the one that REDLOCK_IMAGE in the environment names, pulled if need be,
// else LocalImage.
//
// LocalImage is made of redis-server and redis-cli on PATH and the libraries that
// they load, and made again when those have changed since another program did so.
// That needs a Linux of the daemon's architecture; where it cannot be done but an
// image is there, that one is used. A failure leaves no image behind.
func EnsureImage(ctx context.Context) (string, error) {
	image := padding.Trim(os.Getenv("REDLOCK_IMAGE"))
	if image == "" {
		return LocalImage, build(ctx, LocalImage)
	}
	if do(ctx, "image", "inspect", "--format", "{{.Id}}", image) != nil { // it may be a digest or an id
		if _, err := long(ctx, nil, "pull", "--quiet", image); err != nil {
			return "", fmt.Errorf("REDLOCK_IMAGE=%s is not here and was not pulled: %w", image, err)
		}
	}
	return image, nil
}

// build imports a root file system, without a Dockerfile: no builder is needed, of which there
// are two kinds.
func build(ctx context.Context, tag string) error {
	now, cannot := hostImage()
	list := []string{"images", "--quiet", tag}
	if cannot == nil {
		list = append(list, "--filter", "label="+contentLabel+"="+now.content)
	}
	if have, err := docker(ctx, list...); err != nil || have != "" {
		return err
	}
	if cannot != nil {
		return fmt.Errorf("docker: %s cannot be made of this machine's files: %w;"+
			" REDLOCK_IMAGE can name an image of a registry, such as redis:7.4", tag, cannot)
	}
	args := []string{"import", "--change", "LABEL " + contentLabel + "=" + now.content}
	for _, line := range now.config {
		args = append(args, "--change", line)
	}
	_, err := long(ctx, bytes.NewReader(now.rootfs), append(args, "-", tag)...)
	return err
}

type image struct {
	rootfs  []byte // a tar archive
	config  []string
	content string // the same for the same image
}

// hostImage is the image that would be made now. A fleet is started in a second, and
// a good part of that would go into reading the same files again.
var hostImage = sync.OnceValues(readImage)

// readImage packs redis-server, redis-cli and the libraries that they load. Flags
// alone are a complete command, as with the official images of Redis and Valkey.
func readImage() (image, error) {
	if runtime.GOOS != "linux" {
		return image{}, fmt.Errorf("they are for %s", runtime.GOOS)
	}
	files := map[string]string{} // in the image → here
	libs := map[string]bool{}
	for _, name := range []string{"redis-server", "redis-cli"} {
		here, lookErr := exec.LookPath(name)
		needs, err := libraries(here)
		if err := cmp.Or(lookErr, err); err != nil {
			return image{}, err
		}
		files[path.Join(binDir, name)] = here
		for _, lib := range needs {
			files[lib] = lib
			libs[path.Dir(lib)] = true
		}
	}
	rootfs, err := pack(files)
	i := image{rootfs: rootfs, config: []string{
		"ENV PATH=" + binDir,
		"ENV LD_LIBRARY_PATH=" + strings.Join(slices.Sorted(maps.Keys(libs)), ":"),
		fmt.Sprintf("USER %d:%[1]d", redisUser),
		"VOLUME /data",
		"WORKDIR /data",
		"EXPOSE 6379",
		`ENTRYPOINT ["redis-server"]`,
	}}
	i.content = fmt.Sprintf("%x", sha256.Sum256(fmt.Append(rootfs, i.config)))
	return i, err
}

// loaded finds the files in what ldd says, and not what the kernel brings:
//
//	linux-vdso.so.1 (0x00007f59d183b000)
//	libm.so.6 => /lib/x86_64-linux-gnu/libm.so.6 (0x00007f59d173a000)
//	/lib64/ld-linux-x86-64.so.2 (0x00007f59d183d000)
var loaded = regexp.MustCompile(`(/\S+) \(0x`)

// libraries lists what the dynamic loader would load for a program, the loader
// itself included. A static one needs nothing.
func libraries(program string) (libs []string, err error) {
	out, err := exec.Command("ldd", program).CombinedOutput()
	said := string(bytes.TrimSpace(out))
	static := strings.Contains(said, "not a dynamic executable") || strings.Contains(said, "statically linked")
	if !static && (err != nil || strings.Contains(said, "not found")) {
		return nil, errors.Join(fmt.Errorf("ldd %s: %s", program, said), err)
	}
	for _, match := range loaded.FindAllStringSubmatch(said, -1) {
		libs = append(libs, match[1])
	}
	return libs, nil
}

// pack makes the root of the image. Links are followed: the name is what the loader looks for.
// Files have no time, so that the same ones make the same image.
func pack(files map[string]string) ([]byte, error) {
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	err := w.WriteHeader(&tar.Header{Name: "data/", Typeflag: tar.TypeDir, Mode: 0o755, Uid: redisUser, Gid: redisUser})
	for _, name := range slices.Sorted(maps.Keys(files)) {
		data, readErr := os.ReadFile(files[name])
		headErr := w.WriteHeader(&tar.Header{Name: strings.TrimPrefix(name, "/"), Mode: 0o755, Size: int64(len(data))})
		_, writeErr := w.Write(data)
		err = errors.Join(err, readErr, headErr, writeErr)
	}
	err = errors.Join(err, w.Close())
	return out.Bytes(), err
}
