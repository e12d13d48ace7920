exported = {share = share, follow = follow, part = part, swap = swap, wake = wake, promised = promised, though_full = though_full}
