package atomicfile

import (
	"crypto/rand"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"
	"unsafe"

	"golang.org/x/sys/windows"
)

// createPrivate creates a file with its own access control list, because Windows ignores a file's
// mode, and would copy the list of the directory.
func createPrivate(dir, prefix string) (*os.File, error) {
	path := filepath.Join(dir, prefix+rand.Text()[:10])
	handle, err := createForOwner(path)
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: path, Err: err}
	}
	return os.NewFile(uintptr(handle), path), nil
}

func createForOwner(path string) (windows.Handle, error) {
	name, err := windows.UTF16PtrFromString(path)
	if err != nil {
		return 0, err
	}
	user, err := windows.GetCurrentProcessToken().GetTokenUser()
	if err != nil {
		return 0, err
	}
	// Nothing is inherited. Besides the user, the system and the administrators have access, like root.
	list := "D:P(A;;FA;;;" + user.User.Sid.String() + ")(A;;FA;;;SY)(A;;FA;;;BA)"
	descriptor, err := windows.SecurityDescriptorFromString(list)
	if err != nil {
		return 0, err
	}
	attributes := &windows.SecurityAttributes{SecurityDescriptor: descriptor}
	attributes.Length = uint32(unsafe.Sizeof(*attributes))
	return windows.CreateFile(name, windows.GENERIC_READ|windows.GENERIC_WRITE, windows.FILE_SHARE_READ,
		attributes, windows.CREATE_NEW, windows.FILE_ATTRIBUTE_NORMAL, 0)
}

const (
	renameTimeout = 2 * time.Second
	renamePause   = 20 * time.Millisecond
)

// Rename is like [os.Rename]. Close the file first, because Windows renames no open file. Rename waits
// briefly for other programs that have either file open, such as a reader or a virus scanner.
func Rename(from, to string) error {
	deadline := time.Now().Add(renameTimeout)
	for {
		err := os.Rename(from, to)
		isOpen := errors.Is(err, windows.ERROR_SHARING_VIOLATION) || errors.Is(err, windows.ERROR_ACCESS_DENIED)
		if !isOpen || time.Now().After(deadline) {
			return err
		}
		time.Sleep(renamePause)
	}
}
