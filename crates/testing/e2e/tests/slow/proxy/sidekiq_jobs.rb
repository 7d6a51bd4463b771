# Sidekiq with three queues, a scheduled job and a retry. This file is both the application and its test driver.
require "sidekiq"
require "sidekiq/api"

class Record
  include Sidekiq::Worker
  sidekiq_retry_in { 1 }

  def perform(name)
    Sidekiq.redis do |redis|
      raise "the first attempt fails" if name == "retried" && redis.incr("attempts") == 1
      redis.rpush("done", name)
    end
  end
end

if Sidekiq.server?
  Sidekiq.options[:poll_interval_average] = 0.5
else
  QUEUES = %w[default mail reports].freeze
  program = "require 'sidekiq/cli'; cli = Sidekiq::CLI.instance; cli.parse; cli.run"
  worker = spawn(RbConfig.ruby, "-e", program, "--", "-r", File.expand_path(__FILE__), "-c", "3",
                 *QUEUES.flat_map { |queue| ["-q", queue] }, out: :err)
  begin
    names = (1..60).map { |n| "job#{n}" }
    names.zip(QUEUES.cycle) { |name, queue| Record.set(queue: queue).perform_async(name) }
    Record.perform_in(1, "scheduled")
    Record.perform_async("retried")
    names += %w[scheduled retried]
    done = names.map { Sidekiq.redis { |redis| redis.blpop("done", timeout: 120) }.last }
    raise "wrong jobs: #{done}" unless done.sort == names.sort
    raise "no worker is registered" unless Sidekiq::ProcessSet.new.size == 1
  ensure
    Process.kill("TERM", worker)
    Process.wait(worker)
  end
  stats = Sidekiq::Stats.new
  raise "wrong statistics: #{stats.inspect}" unless [stats.enqueued, stats.failed] == [0, 1]
  puts "passed"
end
